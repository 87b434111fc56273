//! Checks the answers that clients got, by the clock of the test. It knows nothing of the hubs.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// An answer that names a holder and its token: a grant, a refusal or a read.
#[derive(Clone, Debug)]
pub(super) struct Answer {
    pub(super) key: String,
    pub(super) holder: String,
    pub(super) token: u64,
    pub(super) asked: Instant,
    pub(super) answered: Instant,
    /// For a grant: when its lease ended, or its holder began to release it.
    pub(super) until: Option<Instant>,
}

/// Returns how often a key passed to another holder, or the first violation.
pub(super) fn check(answers: &[Answer]) -> Result<usize, String> {
    let (mut by_token, mut by_key) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
    for answer in answers {
        let first = *by_token.entry(answer.token).or_insert(answer);
        if (&first.key, &first.holder) != (&answer.key, &answer.holder) {
            return Err(format!("one token was granted twice: {first:?} and {answer:?}"));
        }
        by_key.entry(&answer.key).or_default().push(answer);
    }
    let mut handovers = 0;
    for answers in by_key.values_mut() {
        answers.sort_by_key(|answer| answer.answered);
        tokens_rise(answers)?;
        handovers += leases_are_apart(answers)?;
    }
    Ok(handovers)
}

/// No answer has a lower token than one that had arrived before it was asked for.
fn tokens_rise(answers: &[&Answer]) -> Result<(), String> {
    let mut highest: Vec<&Answer> = Vec::new();
    for answer in answers {
        let before = answers.partition_point(|earlier| earlier.answered < answer.asked);
        if let Some(earlier) = highest[..before].last().filter(|earlier| earlier.token > answer.token) {
            return Err(format!("the token fell: {earlier:?}, then {answer:?}"));
        }
        highest.push(highest.last().filter(|earlier| earlier.token > answer.token).unwrap_or(answer));
    }
    Ok(())
}

/// A lease runs from the arrival of its grant.
fn leases_are_apart(answers: &[&Answer]) -> Result<usize, String> {
    let (mut longest, mut handovers) = (None::<&Answer>, 0);
    for lease in answers.iter().filter(|answer| answer.until > Some(answer.answered)) {
        if let Some(other) = longest.filter(|other| other.holder != lease.holder) {
            if other.until > Some(lease.answered) {
                return Err(format!("two holders at once: {other:?} and {lease:?}"));
            }
            handovers += 1;
        }
        longest = longest.filter(|other| other.until > lease.until).or(Some(lease));
    }
    Ok(handovers)
}

#[test]
fn the_checker_finds_each_violation() {
    let start = Instant::now();
    let grant = |holder: &str, token, [asked, answered, until]: [u64; 3]| {
        let [asked, answered, until] = [asked, answered, until].map(|at| start + Duration::from_secs(at));
        Answer { key: "k".into(), holder: holder.into(), token, asked, answered, until: Some(until) }
    };
    let after_ada = |next| check(&[grant("ada", 2, [0, 1, 9]), grant("ada", 2, [2, 3, 4]), next]);
    assert_eq!(after_ada(grant("bo", 3, [8, 9, 12])), Ok(1));
    for (next, words) in [
        (grant("bo", 3, [7, 8, 12]), "two holders"),
        (grant("bo", 1, [9, 10, 12]), "the token fell"),
        (grant("bo", 2, [9, 10, 12]), "granted twice"),
    ] {
        assert!(after_ada(next).is_err_and(|found| found.contains(words)), "{words}");
    }
}
