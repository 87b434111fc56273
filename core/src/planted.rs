//! Injected faults: rules that a test disables, to prove that the tests detect the resulting bug.
//!
//! Each fault breaks a rule that a real system broke, or one clause of the bulk commit. Faults are chosen at run time, and exist only with
//! the non-default feature `planted`. Without it, [`Planted::keeps`] is always `true` and the faulty branches are compiled out.

/// A rule that a test can disable. The names follow the invariants in ARCHITECTURE.md.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum Rule {
    /// H1: bulk entries, removals and vector change in one commit at the end.
    H1OneCommit,
    /// H2: the vector is taken before the entries that it covers, and the tail of the log is shipped.
    H2VectorFirst,
    /// H3: a delta is applied only if it is next in sequence and its dependencies are met.
    H3NoGaps,
    /// H4: a removal uses up a dot.
    H4RemovalBurns,
    /// H5: the vector never skips a delta that was not applied.
    H5NoSkips,
    /// H6: a rolled-back store gets a new incarnation before it writes.
    H6NewIncarnation,
    /// F1C-16: local deltas wait until the peer has reported its head for the local id.
    OwnEntryFirst,
    /// F1C-16: unpublished deltas get a new id before anything is sent.
    RenameUntold,
    /// (a) a staged dot is inserted only if it is live in the snapshot.
    AInsertIfLive,
    /// (a) a staged dot is inserted only with the content that the snapshot has.
    AInsertIfSame,
    /// (a) a staged dot is inserted only if it is still unknown.
    AInsertIfUnknown,
    /// (b) a local live dot is killed if the snapshot's vector covers it and it is not live in the snapshot.
    BRemoveDead,
    /// (b) that includes dots learned during the session.
    BRemoveLearned,
    /// (c) the frontiers are joined.
    CFrontier,
    /// (d) the vectors are joined.
    DVector,
    /// (e) the log is no longer complete for the replicas that advanced.
    EFloors,
    /// (f) staged dots that the vector now covers are dropped.
    FDropStaged,
    /// (g) the tail of the peer's log is applied in the same commit.
    GTail,
    /// The change feed records the changes of a bulk sync.
    FeedOfBulk,
    /// A feed cursor identifies a position in one history, not only a number.
    FeedTag,
    /// Indexes are updated with the changes of a bulk sync.
    IndexOfBulk,
    /// Two devices of a closed space agree on who was removed before data moves.
    RemovalsFirst,
    /// An entry that only a revoked delta had killed becomes live again.
    VoidKillsNothing,
    /// A revoked delta takes effect again if the admin that revoked it is removed.
    CountsAgain,
    /// No rows are sent before the effect of a removal on them is durable.
    RecountFirst,
}

impl Rule {
    /// Every rule, in the order of the table that the tests print.
    pub const ALL: [Self; 25] = [
        Self::H1OneCommit,
        Self::H2VectorFirst,
        Self::H3NoGaps,
        Self::H4RemovalBurns,
        Self::H5NoSkips,
        Self::H6NewIncarnation,
        Self::OwnEntryFirst,
        Self::RenameUntold,
        Self::AInsertIfLive,
        Self::AInsertIfSame,
        Self::AInsertIfUnknown,
        Self::BRemoveDead,
        Self::BRemoveLearned,
        Self::CFrontier,
        Self::DVector,
        Self::EFloors,
        Self::FDropStaged,
        Self::GTail,
        Self::FeedOfBulk,
        Self::FeedTag,
        Self::IndexOfBulk,
        Self::RemovalsFirst,
        Self::VoidKillsNothing,
        Self::CountsAgain,
        Self::RecountFirst,
    ];
}

/// The rule that is disabled, if any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Planted {
    #[cfg(feature = "planted")]
    rule: Option<Rule>,
}

impl Planted {
    /// Disables `rule`.
    #[cfg(feature = "planted")]
    pub const fn without(rule: Rule) -> Self {
        Self { rule: Some(rule) }
    }

    /// Whether `rule` is in force. It is, unless a test disabled it.
    #[cfg(feature = "planted")]
    pub fn keeps(self, rule: Rule) -> bool {
        self.rule != Some(rule)
    }

    /// Whether `rule` is in force. Without the feature `planted`, it always is.
    #[cfg(not(feature = "planted"))]
    pub const fn keeps(self, _rule: Rule) -> bool {
        true
    }
}

/// A rule of [texts](crate::crdt::text) that a test can disable. Texts have no configuration, so the choice holds for a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum TextRule {
    /// A session types on in its own run.
    RunsContinue,
    /// A later session of a device types on in the group of the earlier one.
    SessionsJoinGroups,
    /// Each session has its own id.
    SessionsAreFresh,
    /// A session ends when a copy of its machine has continued it.
    OvertakenSessionsEnd,
    /// A letter that one row lists and another deletes is deleted.
    DeletionsWin,
    /// A page keeps the ids of its deleted letters.
    PagesKeepDeletions,
    /// A compaction removes only entries that it has read.
    CompactionIsCurrent,
    /// A compaction replaces no more rows than a revocation can restore.
    CompactionIsRestorable,
    /// The letters of a `set` get places that follow from the change.
    SetNamesRuns,
    /// Such runs nest, so that consecutive ones stay together.
    NamedRunsNest,
    /// A deletion includes the hidden letters at its places.
    HiddenLettersAreDeleted,
    /// A hidden letter shows when the shown one is removed.
    HiddenLettersReturn,
    /// A mark beats the marks that its writer had seen.
    LaterMarksWin,
    /// A mark grows at the edges that its writer chose.
    MarksGrow,
    /// An edge keeps its rule when its letter is deleted.
    EdgesOutliveLetters,
    /// Letters that replace others get their marks.
    ReplacementsKeepMarks,
    /// What is left of a link does not grow into its removed part.
    RemovedMarksStayRemoved,
    /// Marks move with letters that are written again.
    MarksFollowRewrites,
}

#[cfg(feature = "planted")]
std::thread_local! {
    static DISABLED: core::cell::Cell<Option<TextRule>> = const { core::cell::Cell::new(None) };
}

impl TextRule {
    /// Runs `test` without this rule on this thread. Returns `None` if it panics.
    #[cfg(feature = "planted")]
    pub fn without<T>(self, test: impl FnOnce() -> T) -> Option<T> {
        DISABLED.set(Some(self));
        let result = std::panic::catch_unwind(core::panic::AssertUnwindSafe(test));
        DISABLED.set(None);
        result.ok()
    }

    #[inline]
    pub(crate) fn is_kept(self) -> bool {
        #[cfg(feature = "planted")]
        return DISABLED.get() != Some(self);
        #[cfg(not(feature = "planted"))]
        true
    }
}
