/** Offline-first sync: the same data on every device. See the README. */
export { Commit, type Quorum } from "./commit.js";
export { RejoinError, type Code } from "./errors.js";
export { Counter, List, Log, LwwMap, OrSet, Register, type Forced, type Item, type Line, type Lives } from "./handles.js";
export { Members, type Invitation, type Member, type Role } from "./members.js";
export type { Dialled } from "./network/glue.js";
export { type Reach } from "./network.js";
export { type Readable } from "./readable.js";
export { counter, list, log, map, register, set, type Field, type Handles, type Schema } from "./schema.js";
export { Presence, Space, type Here, type Incident, type Peer, type Status, type Version } from "./space.js";
export { type Value } from "./values.js";
export { Db, open, type Board, type OpenOptions } from "./db.js";
