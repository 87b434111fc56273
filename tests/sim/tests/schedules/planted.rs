//! The simulator catches each injected fault of the engine.

use rejoin_core::planted::{Planted, Rule, TextRule};
use rejoin_sim::members::{self, Twist};
use rejoin_sim::planted::hunt;
use rejoin_sim::{Plan, Simulation};

/// Seeds that catch the rare faults, from `cargo xtask sim -- planted`. If a seed no longer catches its fault, a search of
/// 5,000 schedules runs. `RecountFirst` may need more: add `--rule RecountFirst --schedules 30000` to find its next seed.
const SHORTCUTS: &[(Rule, u64)] = &[
    (Rule::RenameUntold, 69_760_817_641_837),
    (Rule::AInsertIfSame, 209_010_166_965_199),
    (Rule::AInsertIfUnknown, 82_256_972_023_733),
    (Rule::BRemoveLearned, 224_276_966_951_958),
    (Rule::FeedTag, 255_738_977_064_812),
    (Rule::CountsAgain, 81_891_491_187_796),
    (Rule::RecountFirst, 110_910_732_877_292),
];

/// Whether the schedule fails without the rule, and passes with it.
fn catches(rule: Rule, seed: u64) -> bool {
    let fails = |planted| {
        if members::RULES.contains(&rule) {
            members::run(seed, Twist::Quarrels, planted).is_err()
        } else {
            Simulation::new(Plan { planted, ..Plan::new(seed) }).run().failure.is_some()
        }
    };
    fails(Planted::without(rule)) && !fails(Planted::default())
}

#[test]
fn every_injected_fault_is_caught() {
    for rule in Rule::ALL {
        let by_shortcut = SHORTCUTS.iter().any(|(of, seed)| *of == rule && catches(rule, *seed));
        assert!(by_shortcut || hunt(rule, 11, 5000, 2).caught.is_some(), "{rule:?} survives 5,000 schedules");
    }
}

/// The laws of texts cover all their rules. These are the ones that crashes, restores and bulk syncs put to work.
#[test]
fn injected_faults_of_texts_are_caught() {
    let failure = |seed| Simulation::new(Plan::new(seed)).run().failure.map(|failure| failure.violation.rule);
    for rule in [
        TextRule::RunsContinue,
        TextRule::SessionsAreFresh,
        TextRule::DeletionsWin,
        TextRule::PagesKeepDeletions,
    ] {
        let seed = rule.without(|| (0..1000).find(|seed| failure(*seed) == Some("text"))).flatten();
        let seed = seed.unwrap_or_else(|| panic!("{rule:?} survives 1,000 schedules"));
        println!("{rule:?} is caught by seed {seed}");
        assert_eq!(failure(seed), None, "seed {seed} fails with {rule:?} too");
    }
}
