/** What a space reports about its sync. */

/** Another device that holds the space too. */
export interface Peer {
  readonly id: string;
  readonly online: boolean;
  /** Whether both devices reported the same root hash after the last change. */
  readonly inSync: boolean;
  /** When the roots last matched, in milliseconds since 1970. */
  readonly provenAt: number | null;
  /** The number of changes known here that the peer has not acknowledged. */
  readonly behind: number;
}

/** A device that needs an update of rejoin, because it lacks a feature of the space. */
export interface Outdated {
  /** The id of the peer to update, or `null` for this device. */
  readonly peer: string | null;
  readonly feature: string;
  /** Whether the space requires the feature, so that the device does not sync. Otherwise it only cannot show that data. */
  readonly required: boolean;
  /** A description to show to the user. */
  readonly text: string;
}

/** The sync status of a space. */
export interface Status {
  /** `alone`: no peer is connected. `in-sync`: all connected peers have the same root hash. Otherwise `syncing`. */
  readonly state: "alone" | "syncing" | "in-sync";
  /** The status as text, to show to the user. */
  readonly text: string;
  /** Changes of this device that no other device is known to store. */
  readonly unsynced: number;
  /** The unsynced changes that exist only in this tab, because the tab that owns the database has not stored them yet. */
  readonly onlyHere: number;
  /** The number of replica ids that have ever written. */
  readonly replicas: number;
  readonly peers: readonly Peer[];
  /** While this device catches up with a peer: the number of rows that have arrived so far. */
  readonly received?: number;
  /** While no peer is connected: why a full node has turned this device away. Dialling continues. */
  readonly refusal?: string;
  /** The devices that need an update, if there are any. */
  readonly outdated?: readonly Outdated[] | undefined;
}

/** An event that the app may want to report, such as a lost change. */
export interface Incident {
  readonly code: string;
  /** A description to show to the user. */
  readonly text: string;
}
