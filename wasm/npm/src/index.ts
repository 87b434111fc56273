/** Offline-first sync: the same data on every device. See the README. */
export { Commit, type Quorum } from "./commit.js";
export { RejoinError, type Code } from "./errors.js";
export { Counter, List, Log, LwwMap, OrSet, Register, type Forced, type Item, type Line, type Lives } from "./handles.js";
export { Members, type Invitation, type Member, type Role } from "./members.js";
export type { Dialled } from "./network/glue.js";
export { type Reach } from "./network.js";
export { Index, type FieldPath, type Query } from "./query.js";
export { type Readable, type SubscribeOptions } from "./readable.js";
export { type Entry } from "./rows/large-map.js";
export { type Range } from "./rows/range.js";
export { counter, list, log, map, presence, register, set, table, text, type CannotStore, type Field, type Handles, type Schema, type TableOptions } from "./schema.js";
export { Presence, Space, type Here, type Incident, type Outdated, type Peer, type Status, type Version } from "./space.js";
export { Table, type Duplicate, type Patch, type Step, type Within } from "./table.js";
export { TableQuery, type FieldName, type QueryPlan, type ResultChange, type Selection, type SortField, type Tests } from "./table-query.js";
export { Text, TextEditor, type Span, type TextChanges, type TextEdit, type Unit } from "./text/text.js";
export { TextWriter, type Block, type Embed, type Grow } from "./text/writer.js";
export { type Value } from "./values.js";
export { Db, open, type Board, type OpenOptions, type SpaceRef } from "./db.js";
