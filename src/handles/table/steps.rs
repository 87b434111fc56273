//! Typed schema steps.

use rejoin_core::Value;
use rejoin_core::crdt::FieldStep;
use rejoin_core::row::{Fields, RowKey};
use rejoin_core::value::{from_value, to_stored};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Table;
use super::adopt::in_pages;
use crate::Result;

impl<T, K> Table<T, K> {
    /// Reads and writes through a step from old to new top-level fields, while older versions of the app still write the old ones.
    ///
    /// If the old fields are newer, reads show `up` of them. Each write of a new field also writes the old ones, by `down`. A function
    /// takes and returns the value of one field, or a tuple for several. Both must give equal results on every device.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> rejoin::Result<()> {
    /// # use serde::{Deserialize, Serialize};
    /// #[derive(Serialize, Deserialize)] struct Old { name: String }
    /// #[derive(Serialize, Deserialize)] struct Person { first: String, last: String }
    ///
    /// # let club = rejoin::Node::memory().await?.create("club").await?;
    /// let split = |name: String| name.split_once(' ').map_or((name.clone(), String::new()), |(a, b)| (a.into(), b.into()));
    /// let join = |(first, last): (String, String)| format!("{first} {last}");
    /// let people = club.table::<Person>("people").step(&["name"], &["first", "last"], split, join)?;
    ///
    /// let old_app = club.table::<Old>("people");
    /// old_app.insert("p1", Old { name: "Ada Byron".into() }).await?;
    /// people.update("p1", |person| person.last = "Lovelace".into()).await?;
    /// assert_eq!(old_app.get("p1")?.expect("it exists").name, "Ada Lovelace");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Queries do not use an index on a new field, because an index has only stored values.
    ///
    /// # Errors
    /// A list of names is empty, or a name is in both.
    pub fn step<Old, New>(
        self,
        from: &[&str],
        to: &[&str],
        up: impl Fn(Old) -> New + Send + Sync + 'static,
        down: impl Fn(New) -> Old + Send + Sync + 'static,
    ) -> Result<Self>
    where
        Old: Serialize + DeserializeOwned + 'static,
        New: Serialize + DeserializeOwned + 'static,
    {
        Ok(self.with_step(FieldStep::new(from, to, by_position(from, to, up), by_position(to, from, down))?))
    }

    /// Like [`Table::step`], for functions of untyped fields.
    #[must_use]
    pub fn with_step(mut self, step: FieldStep) -> Self {
        self.0.view = self.0.view.map(|view| view.with_step(step));
        self
    }

    /// Stores the fields that the steps compute, and returns in how many records. Handles without the steps then see them too.
    ///
    /// Run it on one device. It counts as an edit, so it can revive a record that another device removes at the same time.
    pub async fn settle(&self) -> Result<usize> {
        let view = self.0.view()?;
        let is_due = |row: &RowKey, entries: &_| view.read(entries)?.added_to(entries).map(|_| row.clone());
        in_pages(&self.0.space, self.0.space.snapshot()?, view.object(), is_due, |tx, row| {
            view.settle(tx, row)
        })
        .await
    }
}

/// Adapts a function of values or tuples to named fields. A missing field is null.
fn by_position<A: DeserializeOwned, B: Serialize + DeserializeOwned, F: Fn(A) -> B>(
    sources: &[&str],
    targets: &[&str],
    convert: F,
) -> impl Fn(Fields) -> Result<Fields, String> + use<A, B, F> {
    let [sources, targets] =
        [sources, targets].map(|names| names.iter().map(ToString::to_string).collect::<Vec<_>>());
    move |mut fields| {
        let mut given: Vec<Value> =
            sources.iter().map(|name| fields.remove(name).unwrap_or(Value::Null)).collect();
        let given = if given.len() == 1 { given.remove(0) } else { Value::List(given) };
        let made = from_value(given)
            .and_then(|given| to_stored(&convert(given)))
            .map_err(|error| error.to_string())?;
        let made = match made {
            one if targets.len() == 1 => vec![one],
            Value::List(several) if several.len() == targets.len() => several,
            _ => return Err(format!("its function must return a tuple of {} values", targets.len())),
        };
        Ok(targets.iter().cloned().zip(made).collect())
    }
}
