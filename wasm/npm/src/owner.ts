/** The tab that owns a database. It stores what the other tabs write, leases each of them a replica id, and syncs with them. */
import { RejoinError } from "./errors.js";
import type * as raw from "./glue.js";
import { standing, type Keeping, type Store } from "./home.js";
import { whole } from "./load.js";
import { PROTOCOL, failure, names, numberedChannel } from "./tab-link.js";
import type { Call, Failure, FromOwner, FromTab, Question, Wire } from "./tab-link.js";

/** Another tab. */
interface Guest {
  readonly id: string;
  readonly wire: Wire<FromOwner, FromTab>;
  /** The number of the lease that it writes under. */
  slot?: number;
  /** The id of its node, once that is open. */
  peer?: string;
  /** The spaces that were sent to it, or are being sent. */
  readonly spaces: Map<string, Promise<void>>;
  /** Cancels the wait for the tab's end. */
  readonly over: AbortController;
}

/** Minimum milliseconds between two status updates to the tabs. */
const QUIET = 50;

export class Owner {
  readonly id = crypto.randomUUID();
  readonly #guests = new Map<string, Guest>();
  /** Leases are granted one at a time. */
  #admitting: Promise<unknown> = Promise.resolve();
  readonly #stale = new Set<string>();
  #telling = false;
  #resigned = false;

  constructor(
    private readonly name: string,
    private readonly hall: Wire<Call, Call>,
    private readonly store: Store,
  ) {
    const watched = new Set<string>();
    const space = (it: raw.Space): void => {
      const id = it.id();
      if (watched.has(id)) return;
      watched.add(id);
      it.watch(() => this.#changed(id));
      for (const guest of this.#guests.values()) if (guest.peer !== undefined) void this.#give(guest, it);
    };
    const gone = (id: string): void => {
      watched.delete(id);
      for (const guest of this.#guests.values()) if (guest.spaces.delete(id)) guest.wire.send({ kind: "gone", space: id });
    };
    store.watch({ space, gone, news: (id) => this.#tell(store.space(id), this.#guests.values()) });
  }

  /** Announces this owner to all tabs. */
  announce(): void {
    this.hall.send({ kind: "owner", protocol: PROTOCOL, id: this.id });
  }

  heard(call: Call): void {
    if (this.#resigned) return;
    // Answer tabs of other protocol versions too: the answer is how they detect the mismatch.
    if (call.kind === "who") this.announce();
    else if (call.kind === "here" && call.to === this.id) this.#admit(call.id, call.slot);
  }

  /** Admits a tab. `wanted` is the slot of its lease, if it has one already. */
  #admit(id: string, wanted: number | undefined): void {
    const wire: Guest["wire"] = numberedChannel(names.wire(this.name, this.id, id), () => wire.send({ kind: "gap" }));
    const before = this.#guests.get(id);
    if (before !== undefined) this.#dismiss(before);
    const guest: Guest = { id, wire, spaces: new Map(), over: new AbortController() };
    this.#guests.set(id, guest);
    wire.hear((message) => this.#heard(guest, message));
    this.#admitting = this.#admitting.then(() => this.#lend(guest, wanted)).catch((error: unknown) => this.#dismiss(guest, error));
  }

  /** Reports a storage failure to all tabs, so that their pending waits fail. */
  failed(error: unknown): void {
    this.#all({ kind: "failed", ...failure(error) });
  }

  /** Gives up ownership. */
  resign(): void {
    this.#resigned = true;
    this.#all({ kind: "bye" });
    for (const guest of [...this.#guests.values()]) this.#dismiss(guest);
  }

  async #lend(guest: Guest, wanted: number | undefined): Promise<void> {
    await whole();
    const taken = await this.#taken(guest);
    if (this.#guests.get(guest.id) !== guest) return;
    let slot = wanted ?? 1;
    while (taken.has(slot)) {
      if (wanted !== undefined) throw new RejoinError("STORAGE", "another tab writes in the place of this one: reload it");
      slot += 1;
    }
    guest.slot = slot;
    const { storage, id, unusable, lost, isPaused } = this.store;
    if (storage === undefined) throw new RejoinError("STORAGE", "nothing is kept here");
    guest.wire.send({ kind: "welcome", seed: storage.seed, place: storage.place, store: id, slot, unusable, lost, isPaused });
  }

  /**
   * The slots of all other live tabs. Each tab holds an exclusive lock that names its slot, and requests it again if it is
   * stolen. Owners only request that lock in shared mode. So no lease is granted twice, whatever earlier owners did.
   */
  async #taken(guest: Guest): Promise<Set<number>> {
    const start = names.slots(this.name);
    const { held = [], pending = [] } = await navigator.locks.query();
    const taken = new Set<number>();
    for (const { name = "", mode } of [...held, ...pending]) {
      if (mode !== "exclusive" || !name.startsWith(start)) continue;
      const [slot, id] = name.slice(start.length).split(" ");
      if (id !== guest.id) taken.add(Number(slot));
    }
    for (const { id, slot } of this.#guests.values()) if (id !== guest.id && slot !== undefined) taken.add(slot);
    return taken;
  }

  #heard(guest: Guest, message: FromTab): void {
    switch (message.kind) {
      case "ready":
        void this.#link(guest, message.peer, message.spaces).catch((error: unknown) => this.#dismiss(guest, error));
        break;
      case "carry":
        if (guest.peer !== undefined) this.store.links.arrived(guest.peer, message.message);
        break;
      case "ask":
        this.#answer(guest, message.question).then(
          (value) => guest.wire.send({ kind: "answer", number: message.number, ...(value === undefined ? {} : { value }) }),
          (error: unknown) => guest.wire.send({ kind: "answer", number: message.number, failed: failure(error) }),
        );
        break;
      case "bye":
        this.#dismiss(guest);
    }
  }

  async #link(guest: Guest, peer: string, spaces: readonly string[]): Promise<void> {
    if (guest.peer !== undefined) return;
    guest.peer = peer;
    this.#awaitEnd(guest);
    const there = this.store.spaces;
    for (const id of spaces) if (there.has(id)) guest.spaces.set(id, Promise.resolve());
    await Promise.all([...there.values()].map((space) => this.#give(guest, space)));
    if (this.#guests.get(guest.id) !== guest) return;
    this.store.links.add(peer, (message) => guest.wire.send({ kind: "carry", message }), { tab: true });
    guest.wire.send({ kind: "linked", lacks: spaces.filter((id) => !guest.spaces.has(id)) });
    for (const space of there.values()) this.#tell(space, [guest]);
  }

  /** Dismisses a tab when its lock is released, so also after a crash. */
  #awaitEnd(guest: Guest): void {
    const lock = names.slot(this.name, guest.slot ?? 0, guest.id);
    navigator.locks
      .request(lock, { mode: "shared", signal: guest.over.signal }, () => this.#dismiss(guest))
      .catch(() => {});
  }

  /** Sends a space to a tab, with everything that was ever written under the tab's lease. */
  #give(guest: Guest, space: raw.Space): Promise<void> {
    const id = space.id();
    const given = guest.spaces.get(id) ?? this.#send(guest, id, space);
    guest.spaces.set(id, given);
    return given;
  }

  async #send(guest: Guest, id: string, space: raw.Space): Promise<void> {
    // An earlier tab's writes under this lease may be in memory only. Writes that cannot be stored are rolled back.
    await space.settled().catch(() => {});
    if (this.#resigned) return;
    // It may have been deleted during the wait.
    if (!this.store.spaces.has(id)) return void guest.spaces.delete(id);
    guest.wire.send({ kind: "space", kept: [id, space.image(), space.facts()] });
  }

  async #answer(guest: Guest, question: Question): Promise<string | undefined> {
    switch (question[0]) {
      case "alive":
        return undefined;
      case "keep":
        for (const address of question[1]) this.store.network?.keep(address);
        return undefined;
      case "create":
        return this.#given(guest, await this.store.create(question[1], question[2]));
      case "join":
        return this.#given(guest, await this.store.join(question[1]));
      case "spaceOrCreate":
        return this.#given(guest, await this.store.spaceOrCreate(question[1], question[2]));
      case "rename":
        return void (await this.store.rename(question[1], question[2]));
      case "leave":
        return void (await this.store.leave(question[1]));
      case "delete":
        return void (await this.store.delete(question[1], question[2]));
      case "ticket":
        return this.store.space(question[1]).ticket();
      case "invite":
        return this.#keeping(question[1]).invite(question[2], question[3]);
      case "remove":
        return void (await this.#keeping(question[1]).remove(question[2], question[3]));
      case "cancel":
        return void (await this.#keeping(question[1]).cancel(question[2]));
      case "limit":
        return void (await this.#keeping(question[1]).limit(question[2], question[3]));
      case "confirmed":
        return void (await this.store.space(question[1]).confirmed(question[2], question[3], question[4]));
      case "say":
        return void this.store.say(this.store.space(question[1]), guest.id, question[2]);
      case "readFrom": {
        const space = this.store.space(question[1]);
        await space.readFrom(question[2], question[3]);
        return space.token();
      }
    }
  }

  async #given(guest: Guest, space: raw.Space): Promise<string> {
    await this.#give(guest, space);
    this.#tell(space, [guest]);
    return space.id();
  }

  #keeping(id: string): Keeping {
    return this.store.keeping(this.store.space(id));
  }

  #changed(id: string): void {
    if (this.#guests.size === 0) return;
    this.#stale.add(id);
    if (this.#telling) return;
    this.#telling = true;
    queueMicrotask(() => this.#tellAll());
  }

  #tellAll(): void {
    for (const [id, space] of this.store.spaces) if (this.#stale.has(id)) this.#tell(space, this.#guests.values());
    this.#stale.clear();
    setTimeout(() => {
      if (this.#stale.size > 0) this.#tellAll();
      else this.#telling = false;
    }, QUIET);
  }

  #tell(space: raw.Space, guests: Iterable<Guest>): void {
    // The store may be closed by now, and reading it would throw.
    if (this.#resigned) return;
    const word = { kind: "standing", space: space.id(), name: space.name(), standing: standing(space, this.store.network) } as const;
    for (const guest of guests) if (guest.peer !== undefined) guest.wire.send(word);
  }

  #all(message: { kind: "bye" } | ({ kind: "failed" } & Failure)): void {
    for (const guest of this.#guests.values()) guest.wire.send(message);
  }

  /** Disconnects a tab. If there is an error, the tab is sent it, because it would otherwise wait for ever. */
  #dismiss(guest: Guest, error?: unknown): void {
    if (error !== undefined) guest.wire.send({ kind: "bye", failed: failure(error) });
    if (this.#guests.get(guest.id) === guest) this.#guests.delete(guest.id);
    guest.over.abort();
    guest.wire.close();
    if (guest.peer === undefined) return;
    this.store.links.remove(guest.peer);
    // After a resignation the presence stays: the tab sends it to the next owner.
    if (!this.#resigned) for (const space of this.store.spaces.values()) this.store.say(space, guest.id, undefined);
  }
}
