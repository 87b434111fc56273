//! Tests that run the command as users and scripts do.
//!
//! | module | what must hold |
//! |---|---|
//! | [`shapes`] | the JSON of every command matches the fixtures in tests/cli, with and without a running node |
//! | [`human`] | the text output matches its transcript |
//! | [`manners`] | help, completions, the manual, bare words, standard input, closed pipes |
//! | [`terminal`] | tables, colours and progress on a terminal |
//! | [`doctor`] | each problem is found, without false alarms |
//! | [`errors`] | a user's mistake gives one helpful line and the right exit code, and loses nothing |
//! | [`intent`] | data changes only when the user intends it to |
//! | [`import`] | common file formats; round trips of every kind |
//! | [`table`] | the verbs of tables, their queries, imports and exports |
//! | [`text`] | the verbs of texts, their input files, and texts in the other commands |
//! | [`streams`] | long answers in parts; one space of many |
//! | [`owners`] | lost keys, shrinking backups, purging and merging |
//! | [`members`] | quotas, revoking as of a time, leaving, names |
//! | [`damage`] | files that are truncated, corrupted, or from a later version |
//! | [`backup`] | round trips, errors, kills, full disks |
//! | [`rollback`] | copies, restored backups and damaged stores lose nothing, and are reported |
//! | [`observe`] | logs, traces and metrics; the alerts and panels of docs/observe use existing metrics |
//! | [`gateway`] | HTTP clients: data, tokens, event streams, kills, limits |
//! | [`disk`] | full and read-only disks |
//! | [`nearby`] | devices on one network find each other without an address |
//! | [`routers`] | devices behind routers meet through a relay, and connect directly if they can |
//! | [`fleet`] | data and devices follow when hubs are killed, added and drained |
//! | [`process`] | signals, locks, concurrent commands, long paths |
//! | [`once`] | retries after a kill, tokens |
//! | [`recording`] | a recording replays to the node's state, or the replay names the fault |
//! | [`released`] | data directories, backups and tickets of release 0.1.0 still work |
//! | [`hostile`] | bad input on the port and on the socket |
//!
//! [`support`] runs the command. [`normal`] replaces the parts of its output that vary between runs.

mod backup;
mod bounded;
mod claims;
mod closed;
mod collector;
mod damage;
mod directory;
mod disk;
mod doctor;
mod errors;
mod features;
mod feed;
mod fleet;
mod gateway;
mod hostile;
mod hub;
mod human;
mod import;
mod intent;
mod internet;
mod live;
mod manners;
mod members;
mod nearby;
mod normal;
mod observe;
mod once;
mod options;
mod owners;
mod process;
mod query;
mod queue;
mod recording;
mod released;
mod rollback;
mod routers;
mod secret;
mod shapes;
mod streams;
mod support;
mod table;
mod terminal;
mod text;
