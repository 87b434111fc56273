//! An app in the simulator: a sound one passes, a broken one is found, and its seed repeats it.

use rejoin_core::crdt::{LogView, LwwRegisterView, PnCounterView};
use rejoin_core::engine::WriteError;
use rejoin_sim::app::{App, Reader, Rows, Verdict, find, replay, test};
use rejoin_sim::draw::Draw;
use rejoin_testkit::sample_or;

/// Counts what it lists, in one way or the other.
struct Till {
    adds: bool,
    /// Wants that nobody ever sold twice, which nobody can promise who is alone.
    is_strict: bool,
}

fn sales() -> LogView {
    LogView::at("sales").expect("a path")
}

fn counter() -> PnCounterView {
    PnCounterView::at("sold").expect("a path")
}

fn register() -> LwwRegisterView {
    LwwRegisterView::at("sold").expect("a path")
}

impl App for Till {
    fn write(&self, rows: &mut Rows<'_, '_>, draw: &mut Draw) -> Result<(), WriteError> {
        let tickets = i64::try_from(draw.range(1, 4)).expect("few");
        sales().append(rows, tickets)?;
        if self.adds {
            return counter().add(rows, tickets);
        }
        let sold = register().get_as::<i64, _>(rows)?.unwrap_or(0);
        register().put(rows, sold + tickets)
    }

    fn always(&self, rows: &Reader<'_>) -> Verdict {
        let listed = sales().fold(rows, 0, |sum, line| sum + line.value.as_i64().unwrap_or(0))?;
        let sold =
            if self.adds { counter().value(rows)? } else { register().get_as::<i64, _>(rows)?.unwrap_or(0) };
        if listed == sold { Ok(()) } else { Err(format!("{listed} are listed, {sold} counted").into()) }
    }

    fn settled(&self, rows: &Reader<'_>) -> Verdict {
        if self.is_strict && sales().len(rows)? > 1 { Err("more than one sale".into()) } else { Ok(()) }
    }
}

#[test]
fn a_sound_app_passes() {
    test(Till { adds: true, is_strict: false }, sample_or(30, 100));
}

#[test]
fn a_broken_app_is_found_and_its_seed_repeats_it() {
    let till = || Till { adds: false, is_strict: false };
    let (seed, failure) = find(till(), 100).expect("two sales at once lose one");
    assert_eq!(failure.violation.rule, "the app");
    assert!(failure.violation.what.contains(" counted"), "{failure}");
    let again = replay(till(), seed).expect("it fails again");
    assert_eq!(again.violation.rule, "the app");
    assert!(again.step <= failure.step);
    let (_, failure) = find(Till { adds: true, is_strict: true }, 100).expect("somebody sells twice");
    assert!(failure.violation.what.contains("when all have met"), "{failure}");
}
