//! Each rule of texts, with a test that fails without it. The library's tests cover `CompactionIsRestorable`.

use rejoin_core::planted::TextRule::{self, *};

use super::{histories, marks, places, setting};

#[rustfmt::skip]
const CAUGHT_BY: &[(TextRule, fn())] = &[
    (RunsContinue, places::passages_that_are_typed_at_one_place_stay_whole),
    (SessionsJoinGroups, places::passages_that_are_typed_at_one_place_stay_whole),
    (MarksFollowRewrites, places::nesting_without_end_rewrites_letters_and_keeps_their_marks),
    (SessionsAreFresh, histories::widgets_that_lag_show_every_live_letter_once_and_in_one_order),
    (DeletionsWin, histories::widgets_that_lag_show_every_live_letter_once_and_in_one_order),
    (CompactionIsCurrent, histories::widgets_that_lag_show_every_live_letter_once_and_in_one_order),
    (PagesKeepDeletions, histories::letters_stay_deleted_when_another_device_has_copied_them_into_a_page),
    (OvertakenSessionsEnd, histories::a_machine_that_is_restored_with_its_memory_does_not_reuse_the_ids_that_it_receives),
    (SetNamesRuns, setting::the_same_starter_text_and_the_same_fix_count_once),
    (HiddenLettersAreDeleted, setting::the_same_starter_text_and_the_same_fix_count_once),
    (NamedRunsNest, setting::lines_that_two_devices_append_with_set_stay_together),
    (HiddenLettersReturn, setting::letters_that_share_places_converge_and_widgets_follow_them),
    (LaterMarksWin, marks::each_letter_keeps_the_last_value_that_was_set_on_it),
    (MarksGrow, marks::bold_grows_at_its_end_and_a_link_does_not_also_for_concurrent_typing),
    (EdgesOutliveLetters, marks::an_edge_keeps_its_rule_when_the_letters_there_are_deleted),
    (ReplacementsKeepMarks, marks::a_replacement_of_a_bold_word_is_bold),
    (RemovedMarksStayRemoved, marks::what_is_left_of_a_link_does_not_grow_into_the_removed_part),
];

#[test]
fn a_fault_in_each_rule_is_caught() {
    let missed: Vec<_> =
        CAUGHT_BY.iter().filter_map(|(rule, test)| rule.without(test).map(|()| rule)).collect();
    assert!(missed.is_empty(), "{missed:?}");
}
