//! Reports the progress of a long operation while it runs.

use std::time::Duration;

use rejoin::{Error, Space};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::answer::{Answer, Progress, Unit};

/// The time between two reports of progress.
const INTERVAL: Duration = Duration::from_millis(200);

/// Awaits `work` and reports its progress at each new percent. `updates` carries (done, total).
pub(super) async fn with_progress<T>(
    work: impl Future<Output = Result<T, Error>>,
    mut updates: watch::Receiver<Option<(u64, u64)>>,
    unit: Unit,
    answer: &mut Answer<'_>,
) -> Result<T, Error> {
    tokio::pin!(work);
    let mut last = 0;
    loop {
        let outcome = tokio::select! {
            Ok(()) = updates.changed() => None,
            outcome = &mut work => Some(outcome),
        };
        // The last progress may come together with the result.
        let now = *updates.borrow_and_update();
        if let Some((done, of)) = now {
            let percent = (done.saturating_mul(100) / of.max(1)).min(100);
            if percent != last {
                last = percent;
                answer.progress(Progress { unit, done, of: Some(of), bytes: None });
            }
        }
        if let Some(outcome) = outcome {
            return outcome;
        }
    }
}

/// Reports the rows that a space has carried while `work` runs. Their total is not known in advance.
pub(super) async fn with_rows<T>(space: &Space, work: impl Future<Output = T>, answer: &mut Answer<'_>) -> T {
    tokio::pin!(work);
    loop {
        tokio::select! {
            outcome = &mut work => return outcome,
            () = sleep(INTERVAL) => {
                if let done @ 1.. = space.carried() {
                    answer.progress(Progress { unit: Unit::Rows, done, of: None, bytes: None });
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::answer::Said;

    /// Regression: a backup that ended between two polls showed no progress at all.
    #[tokio::test]
    async fn progress_that_comes_with_the_result_is_reported() {
        let (tell, told) = watch::channel(None);
        let mut shown = Vec::new();
        let mut show = |said: Said| {
            if let Said::Progress(now) = said {
                shown.push(now.done);
            }
            true
        };
        let work = async { Ok(tell.send_replace(Some((9, 9)))) };
        with_progress(work, told, Unit::Rows, &mut Answer::new(&mut show)).await.expect("it succeeds");
        assert_eq!(shown, [9]);
    }
}
