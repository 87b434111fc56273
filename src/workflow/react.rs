//! Reactions: transactions that run in response to a local or remote change.

use rejoin_core::crdt::OnceView;
use rejoin_core::feed::Cursor;
use rejoin_core::row::Kind;

use super::until_closed;
use crate::{Batch, Changed, Commit, Result, Scope, Space, Step};

impl Space {
    /// Runs `act` in its own transaction for each event, until the node is closed.
    ///
    /// Reactions can form a choreography: each step triggers the next, with no coordinator. For an effect outside the
    /// space, add a job to a [queue](crate::Queue).
    ///
    /// `event` returns the id of the event that a change represents, or `None` to ignore the change. Derive the id from
    /// the subject of the event, such as an order number. A device that syncs later may see the same event in a
    /// different change.
    ///
    /// ```
    /// # async fn mails(shop: rejoin::Space) -> rejoin::Result<()> {
    /// use rejoin::core::row::Kind;
    /// use rejoin::{Changed, Scope, Terms};
    ///
    /// /// The id of a "new order" event is the order's key. It is the same on a device that first sees a later version.
    /// fn ordered(change: &Changed) -> Option<String> {
    ///     if change.before.is_none() { change.read_key().ok()? } else { None }
    /// }
    ///
    /// let mails = shop.queue::<String>("mails");
    /// let orders = Scope::Object(Kind::LWW_MAP, "orders".into());
    /// shop.react("thanks", orders, ordered, |order, batch| {
    ///     let name: Option<String> = order.read_key()?;
    ///     batch.enqueue(&mails, format!("Thank you for order {}", name.unwrap_or_default()), Terms::default());
    ///     Ok(())
    /// }).await
    /// # }
    /// ```
    ///
    /// **Each event takes effect exactly once**, on any number of devices and across crashes. The device stores its
    /// feed cursor only after the writes are on disk, so it misses no change. The writes use a [key](Batch::once) made
    /// from the event id, so an event that is seen twice, or on two devices, counts once. [`Batch::once`] lists the
    /// writes that two devices would repeat. `name` identifies the reaction and must be the same on all devices.
    ///
    /// On the first run, and after a [gap](Step::Anew), all existing rows arrive as insertions. Each event therefore
    /// keeps a row of about 100 bytes, even when other keys are [removed](Space::forget_once). Without it, a new device
    /// would repeat every reaction. If that is acceptable, [remove](OnceView::forget) the records at the path `react`.
    /// [`Space::undo`] skips the transactions of reactions.
    pub async fn react(
        &self,
        name: &str,
        scope: Scope,
        event: impl Fn(&Changed) -> Option<String>,
        act: impl Fn(&Changed, &mut Batch<'_, '_>) -> Result<()>,
    ) -> Result<()> {
        until_closed(self.follow(name, scope, event, act).await)
    }

    async fn follow(
        &self,
        name: &str,
        scope: Scope,
        event: impl Fn(&Changed) -> Option<String>,
        act: impl Fn(&Changed, &mut Batch<'_, '_>) -> Result<()>,
    ) -> Result<()> {
        // These records are separate from the app's keys, which get removed. A device that joins later still needs
        // them.
        let (fact, records) = (format!("react/{name}"), OnceView::at("react")?);
        let after: Option<Cursor> =
            self.0.facts.get(&fact)?.and_then(|text| str::from_utf8(&text).ok()?.parse().ok());
        let mut feed = self.feed(scope, after).await?;
        let react = |changes: &[Changed], done: &mut Vec<Commit<()>>| -> Result<()> {
            // Skip key records, which reactions write themselves.
            for change in changes.iter().filter(|change| change.kind != Kind::ONCE) {
                let Some(event) = event(change) else { continue };
                let step = self.work(|batch| {
                    if batch.once_in(&records, &format!("react/{name}/{event}"))? {
                        act(change, batch)?;
                        batch.rows().drop_unchanged()?;
                    }
                    Ok(())
                });
                if !step.is_made() {
                    return step.detach();
                }
                done.push(step);
            }
            Ok(())
        };
        while let Some(step) = feed.next().await? {
            let mut done = Vec::new();
            let cursor = match step {
                Step::Changes(page) => {
                    react(&page.changes, &mut done)?;
                    page.cursor
                }
                Step::Anew(snapshot) => {
                    snapshot.visit(&mut |rows| react(rows, &mut done))?;
                    snapshot.cursor
                }
            };
            // Await every commit: an earlier one can be lost although a later one is saved.
            for step in done {
                step.await?;
            }
            let (fact, cursor) = (fact.clone(), cursor.to_string());
            self.write_facts(move |facts| facts.set(&fact, cursor.as_bytes())).await?;
        }
        Ok(())
    }
}
