//! The workloads of the page, in its order.

use super::{
    ALONE, BASE, CLOSED, Case, FILE, MAPS, MEMORY, NO_LOG, OURS, Section, Setting, metric, node, with,
};
use crate::goal::Better::{Less, More};
use crate::goal::Goal::{self, Figure, Steady, Times};
use crate::parts::{BATCH, ECHO, LEAF, LINK, Parts, SIGN, VERIFY, VERIFY_BUSY};

/// Returns all workloads, in the order of the report.
pub(crate) fn sections() -> Vec<Section> {
    vec![
        writes(),
        scaling(),
        set(),
        counter(),
        merge(),
        few_writers(),
        many_writers(),
        documents(),
        many_objects(),
        reconcile(),
        bulk(),
        import(),
        keep(),
        overwrite(),
        text(),
        durable(),
        live(),
        signing(),
    ]
}

fn writes() -> Section {
    let case = |label, batch, times, why| Case {
        label,
        setting: Setting { batch, ..BASE },
        contenders: with(&[OURS, CLOSED, ALONE], &MAPS),
        metrics: vec![metric("rows/s", "rows/s", More, Times(times, "yrs")).why(why)],
    };
    Section {
        id: "W1",
        title: "Writing rows",
        about: "Writes 100,000 rows into an empty map. rejoin commits every 1,000 rows, signs each commit, and computes its \
                root hash at the end. Of the peers, only iroh-docs signs, and only automerge and iroh-docs hash.",
        cases: vec![
            case("one row a transaction", 1, 1.2, WRITES_WHY),
            case("100 rows a transaction", 100, 1.2, WRITES_WHY),
        ],
    }
}

fn scaling() -> Section {
    let case = |label, rows, goal, peers: &[&'static str]| Case {
        label,
        setting: Setting { workload: "W1", rows, ..BASE },
        contenders: with(&[OURS, ALONE], peers),
        metrics: vec![metric("rows/s", "rows/s", More, goal)],
    };
    Section {
        id: "W1n",
        title: "Writing rows, by size",
        about: "W1 with 100 rows a transaction, for several map sizes.",
        cases: vec![
            case("1k rows", 1000, Goal::None, &MAPS),
            case("10k rows", 10_000, Goal::None, &MAPS),
            case("100k rows", 100_000, Goal::None, &MAPS),
            case("1M rows", 1_000_000, Steady(2.5, "1k rows"), &MAPS[..4]),
        ],
    }
}

fn set() -> Section {
    Section {
        id: "W2",
        title: "A set",
        about: "Adds 100,000 elements of 16 characters one by one, then removes them one by one. `left` is the size of a \
                removed element in the saved state. rejoin saves a backup image.",
        cases: vec![Case {
            label: "100k elements",
            setting: Setting { workload: "W2", ..BASE },
            contenders: with(&[OURS, CLOSED, NO_LOG, ALONE], &MAPS[..4]),
            metrics: vec![
                metric("adds/s", "adds/s", More, Times(0.9, "crdts")).why(WRITES_WHY),
                metric("removes/s", "removes/s", More, Goal::None),
                metric("heap", "heap B per element", Less, Figure(96.0)).of(NO_LOG).why(HEAP_WHY),
                metric("saved", "saved B per element", Less, Figure(27.0)).why(SAVED_WHY),
                metric("left", "left B per removed", Less, Figure(0.01)),
            ],
        }],
    }
}

fn counter() -> Section {
    Section {
        id: "W3",
        title: "A counter",
        about: "16 replicas each increment 10,000 times, one increment a transaction. One replica then merges the others. \
                yrs has no counter, so it uses a map from each writer to its total.",
        cases: vec![Case {
            label: "16 replicas",
            setting: Setting { workload: "W3", writes: 160_000, replicas: 16, ..BASE },
            contenders: with(&[OURS, CLOSED, ALONE], &MAPS[..4]),
            metrics: vec![
                metric("increments/s", "increments/s", More, Times(2.5, "yrs")).why(
                    "each increment reads and rewrites its row in memory; group commit only saves disk writes and signatures",
                ),
                metric("merge ms", "merge ms", Less, Figure(0.8)).needs(&[(1, BATCH), (150, LINK)])
                    .why("15 signatures are verified in one batch, and 150 published commits are applied"),
                metric("merge ms", "merge ms", Less, Figure(0.05)).of(ALONE).why(
                    "each of the 15 merges reads a value that is no longer in the CPU caches",
                ),
                metric("saved", "saved B per row", Less, Figure(40.0)).of(ALONE),
            ],
        }],
    }
}

fn merge() -> Section {
    Section {
        id: "W4",
        title: "Merging two replicas",
        about: "Two replicas with 50,000 rows each merge in both directions. rejoin uses its sync protocol, which checks \
                signatures and compares root hashes.",
        cases: vec![Case {
            label: "100k rows",
            setting: Setting { workload: "W4", ..BASE },
            contenders: with(&[OURS, CLOSED, ALONE], &MAPS),
            metrics: vec![metric("rows/s", "rows/s", More, Times(1.3, "yrs")).why(WRITES_WHY)],
        }],
    }
}

const BUT_CRDTS: [&str; 5] = ["automerge", "yrs", "loro", "iroh-docs", "negentropy"];
const SYNCED: [&str; 6] = ["automerge", "yrs", "loro", "crdts", "iroh-docs", "negentropy"];

fn few_writers() -> Section {
    let case = |label, rows, changed, values, peers: &[&'static str], times| {
        let bytes = match changed {
            0 => Figure(160.0),
            _ => Times(times, "yrs"),
        };
        // Each side hashes the leaves that the other side has changed. 100,000 rows fill 390 leaves.
        let (cpu, parts): (_, Parts) = match (changed, rows) {
            (10, 100_000) if values == "hex" => {
                (Times(0.2, "yrs"), &[(2, VERIFY), (2 * 10, LEAF), (2 * 10, LINK)])
            }
            (1000, _) => (Times(0.8, "yrs"), &[(2, VERIFY), (2 * 390, LEAF), (2 * 1000, LINK)]),
            _ => (Goal::None, &[]),
        };
        Case {
            label,
            setting: Setting { workload: "W5", rows, changed, values, ..BASE },
            contenders: with(&[OURS, CLOSED], peers),
            metrics: vec![
                metric("bytes", "bytes", Less, bytes).why(
                    "hellos, root hashes, signatures and the key of a new writer are half of a small session",
                ),
                metric("messages", "messages", Less, Goal::None),
                metric("half trips", "half trips", Less, Goal::None),
                metric("data trips", "round trips until the last data", Less, Figure(1.0)),
                metric("cpu ms", "CPU ms", Less, cpu).needs(parts).why(ROOT_WHY),
            ],
        }
    };
    Section {
        id: "W5",
        title: "Sync between few writers",
        about: "Two equal replicas each change some rows, one commit a change, and sync. Bytes and messages count both \
                directions. Two half trips are a round trip. In rejoin the initiator sends first, changes are signed, and \
                both sides compare root hashes at the end. In yrs and loro both sides send at once. negentropy only finds \
                the differences, so 56 bytes are added for each row. For iroh-docs, 32 bytes are added for each value.",
        cases: vec![
            case("nothing changed", 100_000, 0, "hex", &SYNCED, 1.0),
            case("10 changed of 10k", 10_000, 10, "hex", &SYNCED, 1.0),
            case("10 changed", 100_000, 10, "hex", &SYNCED, 1.0),
            case("10 changed, random bytes", 100_000, 10, "random", &BUT_CRDTS, 1.25),
            case("100 changed", 100_000, 100, "hex", &SYNCED, 1.0),
            case("1000 changed", 100_000, 1000, "hex", &SYNCED, 1.0),
            case("1000 changed, random bytes", 100_000, 1000, "random", &BUT_CRDTS, 1.25),
        ],
    }
}

fn many_writers() -> Section {
    Section {
        id: "W11",
        title: "Sync with many writers",
        about: "Two replicas hold 10,000 rows from 1,000 writers. Each changes one row, and they sync.",
        cases: vec![Case {
            label: "1 changed",
            setting: Setting { workload: "W11", rows: 10_000, changed: 1, replicas: 1000, ..BASE },
            contenders: with(&[OURS], &SYNCED),
            metrics: vec![
                metric("bytes", "bytes", Less, Figure(600.0))
                    .why("two signatures, the keys of two new writers and their hellos are most of it"),
                metric("messages", "messages", Less, Goal::None),
                metric("half trips", "half trips", Less, Goal::None),
                metric("cpu ms", "CPU ms", Less, Goal::None),
            ],
        }],
    }
}

fn documents() -> Section {
    Section {
        id: "W6",
        title: "Many documents",
        about: "Both sides hold 10,000 documents with a title. Each side changes 10 of them, one commit a change, and they \
                sync. rejoin keeps them in one space and does not load them. The peers need a replica and a session for each \
                document.",
        cases: vec![Case {
            label: "10 changed of 10k",
            setting: Setting { workload: "W6", rows: 10_000, changed: 10, ..BASE },
            contenders: with(&[OURS], &["automerge", "yrs", "loro"]),
            metrics: vec![
                metric("bytes", "bytes", Less, Figure(2000.0)),
                metric("messages", "messages", Less, Figure(6.0)),
                metric("cpu ms", "CPU ms", Less, Figure(1.0)),
                metric("heap", "heap B per document", Less, Figure(2000.0)),
            ],
        }],
    }
}

fn text() -> Section {
    let contenders = with(&[OURS], &["automerge", "yrs", "loro", "diamond-types"]);
    let case = |label, batch, ms| Case {
        label,
        setting: Setting { workload: "W9", batch, ..BASE },
        contenders: contenders.clone(),
        metrics: vec![
            metric("ms", "ms", Less, Figure(ms))
                .why("besides the edits, the time includes 260 signatures, the compactions and the store"),
            metric("saved", "saved B", Less, Figure(110e3)),
            metric("load ms", "load ms", Less, Figure(5.0))
                .why("loading inflates and verifies a backup image, then sorts all letters by their places"),
            metric("heap", "heap B", Less, Figure(3e6)),
        ],
    };
    let merge = Case {
        label: "10,000 letters on each side, merge",
        setting: Setting { workload: "W9m", rows: 10_000, batch: 1, ..BASE },
        contenders: contenders.clone(),
        metrics: vec![metric("ms", "ms", Less, Figure(10.0))],
    };
    Section {
        id: "W9",
        title: "Writing a text",
        about: "Replays the 259,778 edits of a real paper. Its letters are words drawn from the Apache licence, so real prose \
                may take more bytes. rejoin writes a [native text](types/text.md), joins the consecutive keys of a \
                transaction, and signs a commit for each 1,000 edits. Its heap includes the log. It saves a backup image. \
                Loading verifies the image and builds the text. The other libraries except yrs also keep the history.",
        cases: vec![
            case("an edit a transaction", 1, 200.0),
            case("100 edits a transaction", 100, 50.0),
            merge,
        ],
    }
}

fn many_objects() -> Section {
    Section {
        id: "objects",
        title: "Sync of many objects in one space",
        about: "Two replicas hold 100,000 maps in one space. Each changes 10 of them, one commit a change, and they sync.",
        cases: vec![Case {
            label: "10 changed",
            setting: Setting { workload: "objects", changed: 10, ..BASE },
            contenders: with(&[OURS], &[]),
            metrics: vec![
                metric("bytes", "bytes", Less, Goal::None),
                metric("messages", "messages", Less, Goal::None),
                metric("cpu ms", "CPU ms", Less, Goal::None),
            ],
        }],
    }
}

fn reconcile() -> Section {
    let case = |label, workload, rows, changed| Case {
        label,
        setting: Setting { workload, rows, changed, ..BASE },
        contenders: with(&[NO_LOG], if workload == "old-puts" { &["negentropy"] } else { &[] }),
        metrics: vec![
            metric("bytes", "bytes", Less, Goal::None),
            metric("limit", "lower bound in bytes", Less, Goal::None),
            metric("data trips", "round trips until the last data", Less, Goal::None),
            metric("cpu ms", "CPU ms", Less, Goal::None),
        ],
    };
    Section {
        id: "old",
        title: "Reconciling old changes",
        about: "One of two equal replicas changes some rows, in transactions of up to 1,000 rows. There is no log, so the \
                sync compares hash trees. Bytes cover the whole session. The lower bound, log2 C(N, d) / 8 bytes, only \
                identifies which d of N rows differ. It excludes the new values of 32 characters. negentropy starts with \
                equal hashes of key ranges.",
        cases: vec![
            case("nothing of 10k", "old-removals", 10_000, 0),
            case("1 removed of 10k", "old-removals", 10_000, 1),
            case("10 removed of 10k", "old-removals", 10_000, 10),
            case("1000 removed of 10k", "old-removals", 10_000, 1000),
            case("nothing of 100k", "old-removals", 100_000, 0),
            case("1 removed of 100k", "old-removals", 100_000, 1),
            case("10 removed of 100k", "old-removals", 100_000, 10),
            case("1000 removed of 100k", "old-removals", 100_000, 1000),
            case("nothing of 1M", "old-removals", 1_000_000, 0),
            case("1 removed of 1M", "old-removals", 1_000_000, 1),
            case("10 removed of 1M", "old-removals", 1_000_000, 10),
            case("1000 removed of 1M", "old-removals", 1_000_000, 1000),
            case("1 put of 10k", "old-puts", 10_000, 1),
            case("10 put of 10k", "old-puts", 10_000, 10),
            case("1000 put of 10k", "old-puts", 10_000, 1000),
            case("1 put of 100k", "old-puts", 100_000, 1),
            case("10 put of 100k", "old-puts", 100_000, 10),
            case("1000 put of 100k", "old-puts", 100_000, 1000),
            case("1 put of 1M", "old-puts", 1_000_000, 1),
            case("10 put of 1M", "old-puts", 1_000_000, 10),
            case("1000 put of 1M", "old-puts", 1_000_000, 1000),
        ],
    }
}

fn bulk() -> Section {
    Section {
        id: "bulk",
        title: "Filling an empty store on disk",
        about: "A bulk sync copies 10 million rows with ascending keys to an empty store, until the root hashes are equal. \
                Both stores are redb files with a cache of 64 MiB, in one process. The goal allows each another 64 MiB: 256 \
                MiB in all.",
        cases: vec![Case {
            label: "10M rows",
            setting: Setting { workload: "bulk", rows: 10_000_000, ..BASE },
            contenders: vec![node(OURS, "")],
            metrics: vec![
                metric("peak heap", "peak heap MiB, both", Less, Figure(256.0)),
                metric("bytes", "bytes per row", Less, Goal::None),
                metric("rows/s", "rows/s", More, Figure(250_000.0))
                    .why("the figure adds the CPU time of both sides. The receiver writes each row twice, first into the stage, which takes about 30 % of the time"),
            ],
        }],
    }
}

fn keep() -> Section {
    Section {
        id: "W7",
        title: "Holding, saving and loading",
        about: "Holds 100,000 rows. `load` ends when the first value is read. rejoin saves a backup image, and loading \
                verifies every hash. `rejoin file` is a redb store with durable commits, and loading opens it. crdts has no \
                format, so it uses postcard. The in-memory store of iroh-docs cannot be saved.",
        cases: vec![Case {
            label: "100k rows",
            setting: Setting { workload: "W7", ..BASE },
            contenders: with(&[OURS, CLOSED, NO_LOG, FILE, ALONE], &MAPS),
            metrics: vec![
                metric("heap", "heap B per row", Less, Figure(130.0)).why(HEAP_WHY),
                metric("saved", "saved B per row", Less, Figure(30.0)).why(SAVED_WHY),
                metric("file", "file B per row", Less, Goal::None).of(FILE),
                metric("save ms", "save ms", Less, Goal::None),
                metric("load ms", "load and first get ms", Less, Figure(5.0)).of(FILE),
                metric("heap after opening", "heap B per row, just opened", Less, Goal::None).of(FILE),
            ],
        }],
    }
}

fn overwrite() -> Section {
    Section {
        id: "W8",
        title: "Many writes to few keys",
        about: "Makes 1,000,000 writes to 100 keys. Each transaction writes every key once. rejoin \
                [shortens its log](decisions/memory.md#a-log-that-is-not-stored-shrinks-with-the-data), as a node without \
                storage does. The closed space shows the cost of the full log, and `rejoin, no log` the cost without one.",
        cases: vec![Case {
            label: "100 keys",
            setting: Setting { workload: "W8", rows: 100, writes: 1_000_000, ..BASE },
            contenders: with(&[OURS, CLOSED, NO_LOG, ALONE], &MAPS[..4]),
            metrics: vec![
                metric("writes/s", "writes/s", More, Times(0.8, "crdts")).why(WRITES_WHY),
                metric("heap", "heap B per key", Less, Figure(10e3)),
                metric("heap", "heap B per key", Less, Figure(160.0)).of(NO_LOG).why(
                    "the whole space takes about 78 kB. The rows take 12 kB, and most of \
                     the rest tracks unpublished deltas (40 bytes each, at most 16,384)",
                ),
                metric("saved", "saved B per key", Less, Figure(80.0)).why(SAVED_WHY),
            ],
        }],
    }
}

fn import() -> Section {
    Section {
        id: "import",
        title: "Importing rows",
        about: "A new node writes rows as `rejoin import` does: it sorts them, looks up each key, and saves them in \
                transactions of 2,000. The time is wall-clock, until the node is closed. It leaves out reading and parsing \
                a file.",
        cases: vec![Case {
            label: "1M rows",
            setting: Setting { workload: "import", rows: 1_000_000, batch: 2000, ..BASE },
            contenders: vec![node(OURS, "")],
            metrics: vec![
                metric("s", "seconds", Less, Figure(5.0)),
                metric("files", "B on disk", Less, Figure(130e6)),
            ],
        }],
    }
}

fn durable() -> Section {
    Section {
        id: "W12",
        title: "Durable writes",
        about: "64 tasks repeatedly write a row and wait until it is on disk. Waiting writes share one commit. rejoin appends \
                it to its [write-ahead log](decisions/storage.md#small-commits-go-to-a-write-ahead-log), and writes its redb \
                file at checkpoints, which count too. redb writes only the keys and values, with a two-phase commit for each \
                group of 64. `redb, same layout` does the same with the entries that rejoin's store has for these groups, \
                computed in advance. Times are wall-clock.",
        cases: vec![Case {
            label: "group commit",
            setting: Setting { workload: "W12", rows: 20_000, batch: 64, replicas: 64, ..BASE },
            contenders: vec![
                node(OURS, ""),
                node(CLOSED, "-closed"),
                node("redb", "-redb"),
                node("redb, same layout", "-layout"),
            ],
            metrics: vec![
                metric("writes/s", "writes/s", More, Times(0.8, "redb, same layout")),
                metric("group", "rows in a commit", More, Goal::None),
            ],
        }],
    }
}

fn live() -> Section {
    let why = "a round trip needs two signatures and two verifications. An update also passes through more queues than a raw \
               stream: engine, commit, driver, frame, engine, commit, watch";
    Section {
        id: "W13",
        title: "Live updates",
        about: "One node writes a row, and the other answers with a row. This measures the wall-clock time from the write to \
                the answer, over loopback TCP. libp2p echoes 64 bytes on a raw stream over the same transport. With a disk, \
                each of the two writes is durable before it is sent.",
        cases: vec![Case {
            label: "there and back",
            setting: Setting { workload: "W13", writes: 2000, ..BASE },
            contenders: vec![
                node(OURS, ""),
                node(MEMORY, "-memory"),
                node(CLOSED, "-memory-closed"),
                node("libp2p", "-libp2p"),
            ],
            metrics: vec![
                metric("p50 ms", "p50 ms", Less, Figure(0.4))
                    .of(MEMORY)
                    .needs(&[(2, SIGN), (2, VERIFY_BUSY), (1, ECHO)])
                    .why(why),
                metric("p99 ms", "p99 ms", Less, Times(4.0, "libp2p")).of(MEMORY).why(why),
            ],
        }],
    }
}

fn signing() -> Section {
    Section {
        id: "signing",
        title: "Signatures and hashes",
        about: "These parts give the [lower bounds](#lower-bounds). Times are microseconds.",
        cases: vec![Case {
            label: "once",
            setting: Setting { workload: "signing", ..BASE },
            contenders: with(&[OURS], &[]),
            metrics: vec![
                metric("sign us", "sign", Less, Goal::None),
                metric("check us", "verify", Less, Goal::None),
                metric("busy us", "verify a busy key", Less, Goal::None),
                metric("hash us", "hash a row", Less, Goal::None),
                metric("leaf us", "hash a leaf of 256 rows", Less, Goal::None),
                metric("batch us", "verify 15 signatures in a batch", Less, Goal::None),
            ],
        }],
    }
}

const WRITES_WHY: &str = "each write searches the indexes of the transaction, the next commit and the store, and each \
    surviving row is hashed. See [rows in memory](decisions/memory.md)";
const ROOT_WHY: &str = "a sync ends with a comparison of root hashes, and one changed row rehashes its block of 256. \
    Each change also updates a row and a dot in sorted tables";
const HEAP_WHY: &str = "a row stores its full key, timestamp and hash, and is indexed by key and by dot";
const SAVED_WHY: &str =
    "an image holds the key, nonce, chain and signature of each replica, and a checksum for each block";
