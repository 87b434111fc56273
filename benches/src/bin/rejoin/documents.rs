//! Many documents in one space.

use rejoin_benches::host::Host;
use rejoin_benches::measure::{Measures, cpu, heap};
use rejoin_benches::program::Task;
use rejoin_benches::rows::rows;
use rejoin_core::Value;
use rejoin_core::crdt::DocumentView;
use rejoin_core::crdt::document::{Loaded, value};
use rejoin_core::engine::Push;

use crate::replica::to_value;

const READS: &str = "a store in memory can be read";

fn document(path: &str) -> DocumentView {
    DocumentView::at(path).expect("the path is sound")
}

fn put(host: &mut Host, index: usize, title: &Value) {
    let mut loaded = Loaded::new(document(&format!("notes/{index:06}")));
    host.write(1, |tx| loaded.put(tx, "title", title));
}

/// W6 in one space. A replica loads only the documents that it writes.
pub(crate) fn many(task: &Task) -> Measures {
    let titles: Vec<Value> = rows(3, task.values).iter().map(|row| to_value(&row.value)).collect();
    let before = heap();
    let mut left = Host::new(1, Push::Off);
    (0..task.rows).for_each(|index| put(&mut left, index, &titles[0]));
    left.settle();
    let held = heap() - before;
    let mut right = Host::new(2, Push::Off);
    left.sync(&mut right);
    let step = task.rows / task.changed.max(1);
    let mut wanted = Vec::new();
    for (host, offset) in [(&mut left, 0), (&mut right, 1)] {
        for index in (0..task.changed).map(|index| index * step + offset) {
            put(host, index, &titles[1 + offset]);
            host.commit();
            wanted.push((index, titles[1 + offset].clone()));
        }
    }
    let (traffic, seconds) = cpu(|| left.sync(&mut right));
    for host in [&left, &right] {
        for (index, title) in &wanted {
            let loaded = document(&format!("notes/{index:06}")).load(&host.engine.reader()).expect(READS);
            assert_eq!(
                value(loaded.doc(), "title").expect("a path").as_ref(),
                Some(title),
                "a change is missing"
            );
        }
    }
    Measures::default()
        .with("bytes", traffic.bytes as f64)
        .with("messages", traffic.messages as f64)
        .with("cpu ms", seconds * 1e3)
        .with("heap", held / task.rows as f64)
}
