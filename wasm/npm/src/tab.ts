/**
 * A tab that did not own its database when it opened. It has a node in memory, which syncs with the owner.
 *
 * If the owner goes away, the changes that it had not stored are still here, and go to the next owner.
 */
import { RejoinError } from "./errors.js";
import type * as raw from "./glue.js";
import { random, standing, type Home, type Keeping, type Lost, type Numbered, type Said, type Standing } from "./home.js";
import { Links } from "./links.js";
import { whole } from "./load.js";
import type { Network, Reaching } from "./network.js";
import { PROTOCOL, failure, names, numberedChannel } from "./tab-link.js";
import type { Call, Failure, FromOwner, FromTab, Question, Welcome, Wire } from "./tab-link.js";

interface Asked {
  readonly question: Question;
  /** Whether the request was sent to any owner. */
  sent: boolean;
  readonly done: (value: string | undefined) => void;
  readonly failed: (error: RejoinError) => void;
}

/** Milliseconds that the owner may stay silent. */
const PATIENCE = 5000;
/** The longest delay of `setTimeout`. With a larger one the timer fires at once. */
const LONGEST = 2 ** 31 - 1;
const SILENT =
  "the tab that keeps this database does not answer: reload it or close it; what was written here is kept once it answers, and is in this tab only until then";

const lacking = (id: string): RejoinError =>
  new RejoinError("UNKNOWN_SPACE", `the space ${id} is not kept on this device any more, but in this tab only: join it again with a ticket`);

export class Tab implements Home {
  readonly links = new Links();
  readonly isDurable = true;
  /** The network of all tabs, if this tab has become the owner. */
  network: Network | undefined;
  /** Resolves at the first link to an owner, and rejects if that fails. */
  readonly joined: Promise<void>;
  readonly #id = crypto.randomUUID();
  #joins: { resolve: () => void; reject: (error: RejoinError) => void } | undefined;
  #node: raw.Node | undefined;
  /** The first owner's welcome. Its lease lasts as long as this tab. */
  #welcome: Welcome | undefined;
  #owner: string | undefined;
  #wire: Wire<FromTab, FromOwner> | undefined;
  #linked = false;
  #closed = false;
  readonly #spaces = new Map<string, raw.Space>();
  readonly #standings = new Map<string, Standing>();
  readonly #incidents: Numbered[] = [];
  readonly #told = new Set<Parameters<Home["watch"]>[0]>();
  readonly #asked = new Map<number, Asked>();
  /** This tab's presence value, by space. */
  readonly #said = new Map<string, Said>();
  #questions = 0;
  /** Set while a deleted space closes. Messages wait for that, because the next one may bring the same space again. */
  #forgetting: Promise<void> | undefined;
  /** The last rename of this tab's copies. A busy page runs it in a later task, so later messages may overtake it. */
  #renaming: Promise<void> = Promise.resolve();
  /** The reject functions of pending waits for storage, each with its space. */
  readonly #waiting = new Map<(error: RejoinError) => void, string>();
  /** Spaces that this tab has and the owner lacks. */
  #lacking: readonly string[] = [];
  #clock: ReturnType<typeof setInterval> | undefined;
  #heardOf = false;
  #release: () => void = () => {};
  /** Set when this tab's writes can never be stored again. */
  #dead: RejoinError | undefined;

  constructor(
    private readonly name: string,
    private readonly hall: Wire<Call, Call>,
    private readonly reach: Reaching | undefined,
  ) {
    this.joined = new Promise((resolve, reject) => {
      this.#joins = { resolve, reject };
    });
    // Avoid an unhandled rejection. Callers that await the promise still get the error.
    this.joined.catch(() => {});
  }

  get id(): string {
    return this.#welcome?.store ?? "";
  }

  get node(): raw.Node {
    if (this.#node === undefined) throw new RejoinError("CLOSED", "this tab has not joined the others");
    return this.#node;
  }

  get unusable(): Home["unusable"] {
    return this.#welcome?.unusable.filter(({ id }) => !this.#spaces.has(id)) ?? [];
  }

  get isPaused(): boolean {
    return this.reach?.isPaused ?? false;
  }

  pause(isPaused: boolean): void {
    this.hall.send({ kind: "pause", isPaused });
  }

  get lost(): Lost | undefined {
    return this.#welcome?.lost;
  }

  /** Disconnects from the current owner, which may have stopped answering, and asks which tab owns the database. */
  look(): void {
    this.#leave();
    this.hall.send({ kind: "who", protocol: PROTOCOL });
  }

  heard(call: Call): void {
    if (call.kind === "owner" || call.kind === "wait") this.#heardOf = true;
    if (call.kind !== "owner" || this.#closed || this.#dead !== undefined || call.id === this.#owner) return;
    this.#leave();
    if (call.protocol === PROTOCOL) return this.#connect(call.id);
    const error = new RejoinError("VERSION", "another tab runs another version of this app: reload it, or close it");
    this.#joins?.reject(error);
    if (this.#node !== undefined) this.problem(error);
  }

  /** Records a background error as an incident, and fails all pending waits for storage. */
  problem(error: unknown): void {
    const { code, message } = failure(error);
    const last = this.#incidents.at(-1);
    // Report a repeated error only once.
    if (last?.code !== code || last.text !== message) this.#incidents.push({ code, text: message, id: `tab ${this.#incidents.length}` });
    this.#fail(new RejoinError(code, message));
    for (const id of this.#spaces.keys()) this.#news(id);
  }

  watch(told: Parameters<Home["watch"]>[0]): void {
    this.#told.add(told);
    for (const space of this.#spaces.values()) told.space(space);
  }

  create(name: string, isClosed: boolean): Promise<raw.Space> {
    return this.#spaceOf(["create", name, isClosed]);
  }

  join(ticket: string): Promise<raw.Space> {
    return this.#spaceOf(["join", ticket]);
  }

  spaceOrCreate(name: string, isClosed: boolean): Promise<raw.Space> {
    return this.#spaceOf(["spaceOrCreate", name, isClosed]);
  }

  async rename(id: string, name: string): Promise<void> {
    await this.#ask(["rename", id, name]);
    await this.#renaming;
  }

  async leave(id: string): Promise<void> {
    await this.#ask(["leave", id]);
  }

  async delete(id: string, force: boolean): Promise<void> {
    const space = this.#spaces.get(id);
    // The owner must have this tab's changes to count them as unsynced.
    if (space !== undefined && !force) await this.#until(id, space.stored());
    if (this.#lacking.includes(id)) this.#forget(id);
    else await this.#ask(["delete", id, force]);
    await this.#forgetting;
  }

  keeping(space: raw.Space): Keeping {
    const id = space.id();
    /** Asks the owner to change the members. The answer can arrive before the change, so this tab then syncs with the owner. */
    const change = async (question: Question): Promise<string | undefined> => {
      const answer = await this.#ask(question);
      // The change is stored, so the call has succeeded even if this tab shows it late.
      await space.readFrom(1, PATIENCE).catch(() => {});
      return answer;
    };
    return {
      kept: async (written) => this.#until(id, written.stored()),
      confirmed: async (_, quorum, timeout, token) => {
        if (token !== undefined && quorum !== "0") await this.#ask(["confirmed", id, token, quorum, timeout], timeout + PATIENCE);
      },
      readFrom: async (others, timeout) => {
        const token = await this.#ask(["readFrom", id, others, timeout], timeout + PATIENCE);
        if (token !== undefined) await space.readAfter(token, timeout);
      },
      saved: () => this.#until(id, space.stored()),
      ticket: async () => (await this.#ask(["ticket", id])) ?? "",
      invite: async (role, within) => (await change(["invite", id, role, within])) ?? "",
      remove: async (device, asOf) => void (await change(["remove", id, device, asOf])),
      cancel: async (invitation) => void (await change(["cancel", id, invitation])),
      limit: async (device, bytes) => void (await change(["limit", id, device, bytes])),
      say: (said) => this.#say(space, said),
      standing: () => this.#standing(id, space),
    };
  }

  async close(): Promise<void> {
    let failed: unknown;
    if (this.#node !== undefined && !this.#closed) {
      const saved = [...this.#spaces].map(([id, space]) => this.#until(id, space.stored()));
      await Promise.all(saved).catch((error: unknown) => {
        failed = error;
      });
    }
    this.#closed = true;
    const closed = (this.#dead = new RejoinError("CLOSED", "the database is closed"));
    this.#joins?.reject(closed);
    this.#wire?.send({ kind: "bye" });
    this.#leave();
    this.#end(closed);
    await this.#node?.close();
    this.#release();
    if (failed !== undefined) throw failed;
  }

  #connect(to: string): void {
    const wire = numberedChannel<FromTab, FromOwner>(names.wire(this.name, to, this.#id), () => this.#reconnect());
    this.#owner = to;
    this.#wire = wire;
    const receive = (message: FromOwner): void => {
      if (this.#forgetting !== undefined) void this.#forgetting.then(() => receive(message));
      else if (this.#wire === wire) this.#heard(wire, message);
    };
    wire.hear(receive);
    // Load the module first. The owner notices a tab's end only once the tab is ready, so no download may come in between.
    whole().then(
      () => {
        if (this.#wire !== wire) return;
        const slot = this.#welcome === undefined ? {} : { slot: this.#welcome.slot };
        this.hall.send({ kind: "here", protocol: PROTOCOL, to, id: this.#id, ...slot });
      },
      (error: unknown) => this.#refused(failure(error)),
    );
  }

  /** Connects again after a lost message. The messages for that can get lost too, so it repeats until it is linked. */
  #reconnect(): void {
    this.look();
    const check = (): void => {
      if (this.#closed || this.#linked || this.#dead !== undefined) return;
      this.#reconnect();
    };
    setTimeout(check, 2 * PATIENCE);
  }

  /** Disconnects from the current owner. */
  #leave(): void {
    this.#owner = undefined;
    this.#linked = false;
    this.#lacking = [];
    if (this.#welcome !== undefined) this.links.remove(this.#welcome.store);
    this.#wire?.close();
    this.#wire = undefined;
    for (const id of this.#spaces.keys()) this.#news(id);
  }

  #heard(wire: Wire<FromTab, FromOwner>, message: FromOwner): void {
    this.#heardOf = true;
    switch (message.kind) {
      case "welcome":
        void this.#welcomed(wire, message).catch((error: unknown) => this.#refused(failure(error)));
        break;
      case "space":
        this.#takeIn(message.kept);
        break;
      case "linked":
        this.#link(wire, message.lacks);
        break;
      case "carry":
        this.links.arrived(this.id, message.message);
        break;
      case "standing": {
        // Each owner numbers its incidents from 0.
        const incidents = message.standing.incidents.map((it) => ({ ...it, id: `${this.#owner} ${it.id}` }));
        this.#standings.set(message.space, { ...message.standing, incidents });
        this.#follow(message.space, message.name);
        this.#news(message.space);
        break;
      }
      case "gone":
        this.#forget(message.space);
        break;
      case "failed":
        this.problem(new RejoinError(message.code, `${message.message}; what was written here is in this tab only until then`));
        break;
      case "answer":
        this.#answered(message.number, message.value, message.failed);
        break;
      case "gap":
        this.#reconnect();
        break;
      case "bye":
        if (message.failed === undefined) this.#leave();
        else this.#refused(message.failed);
    }
  }

  /** Handles a failed admission. A pending `open` fails with the reason; a tab that is already open retries. */
  #refused({ code, message }: Failure): void {
    const error = new RejoinError(code, message);
    this.#leave();
    this.#joins?.reject(error);
    this.problem(error);
    setTimeout(() => this.#closed || this.#owner !== undefined || this.look(), PATIENCE);
  }

  async #welcomed(wire: Wire<FromTab, FromOwner>, welcome: Welcome): Promise<void> {
    if (this.#welcome === undefined) {
      const { Node } = await whole();
      const source = new Uint8Array([...welcome.place, ...new TextEncoder().encode(`tab ${welcome.slot}`)]);
      const lease = await crypto.subtle.digest("SHA-256", source);
      if (this.#wire !== wire) return;
      this.#welcome = welcome;
      if (this.reach !== undefined) this.reach.isPaused = welcome.isPaused;
      await this.#hold(welcome.slot);
      this.#node = await Node.beside(welcome.seed, random(16), new Uint8Array(lease, 0, 16), this.links.carry);
      this.links.attach(this.#node.bridge() as raw.Bridge);
    } else if (welcome.store !== this.#welcome.store) {
      this.#leave();
      this.#dead = new RejoinError("LOST", "the database of this page was deleted: what is in this tab is kept nowhere; reload it");
      this.problem(this.#dead);
      return this.#end(this.#dead);
    }
    wire.send({ kind: "ready", peer: this.node.id(), spaces: [...this.#spaces.keys()] });
  }

  /** Holds the slot's lock, so that no other tab writes under this lease. A stolen lock is requested again at once. */
  async #hold(slot: number): Promise<void> {
    if (this.#closed) return;
    const until = new Promise<void>((resolve) => {
      this.#release = resolve;
    });
    return new Promise((granted, refused) => {
      let wasHeld = false;
      const hold = (): Promise<void> => {
        wasHeld = true;
        granted();
        return until;
      };
      const lost = (error: unknown): void => {
        // WebKit rejects every request of a page that unloads. Repeating a refused one would keep that page from ending.
        if (!wasHeld) return refused(error);
        this.#hold(slot).catch((error: unknown) => this.problem(error));
        this.look();
      };
      navigator.locks.request(names.slot(this.name, slot, this.#id), hold).catch(lost);
    });
  }

  #link(wire: Wire<FromTab, FromOwner>, lacks: readonly string[]): void {
    this.#linked = true;
    this.#lacking = lacks;
    for (const [fail, id] of [...this.#waiting]) if (lacks.includes(id)) fail(lacking(id));
    this.links.add(this.id, (message) => wire.send({ kind: "carry", message }), { asks: true });
    this.#tell(["keep", this.reach?.peers ?? []]);
    for (const [id, said] of this.#said) this.#tell(["say", id, said]);
    // Resend the requests that the previous owner did not answer, except `create`, which could then run twice.
    for (const [number, asked] of this.#asked) {
      const { question, sent, failed } = asked;
      asked.sent = true;
      if (!sent || question[0] !== "create") wire.send({ kind: "ask", number, question });
      else failed(new RejoinError("STORAGE", "the tab that was asked is gone: see db.spaces for whether it did it, and try again"));
    }
    this.#joins?.resolve();
  }

  /** Sends a request that needs no answer, if an owner is linked. */
  #tell(question: Question): void {
    if (this.#linked) this.#wire?.send({ kind: "ask", number: 0, question });
  }

  /** Sets this tab's presence. The owner publishes it, because peers see all tabs as one device. */
  #say(space: raw.Space, said: Said): void {
    if (said === undefined) space.clearPresence();
    // `setPresence` returns the value as peers receive it, and that form can always be posted to another tab.
    const sent: Said = said && [space.setPresence(...said), said[1]];
    this.#said.set(space.id(), sent);
    this.#tell(["say", space.id(), sent]);
  }

  /** Takes over the name that a space has at the owner. */
  #follow(id: string, name: string): void {
    const rename = async (): Promise<void> => {
      const space = this.#spaces.get(id);
      if (this.#closed || space === undefined || space.name() === name) return;
      await this.node.rename(space, name);
      this.#news(id);
    };
    this.#renaming = this.#renaming.then(rename).catch((error: unknown) => this.problem(error));
  }

  /** Drops this tab's copy of a deleted space. */
  #forget(id: string): void {
    const space = this.#spaces.get(id);
    if (space === undefined) return;
    for (const bySpace of [this.#spaces, this.#standings, this.#said]) bySpace.delete(id);
    for (const told of this.#told) told.gone?.(id);
    this.#forgetting = this.node
      .forget(space)
      .catch((error: unknown) => this.problem(error))
      .then(() => (this.#forgetting = undefined));
  }

  #takeIn(kept: raw.KeptSpace): void {
    const [[id], [space]] = [kept, this.node.takeIn([kept]) as [raw.Space]];
    this.#lacking = this.#lacking.filter((other) => other !== id);
    if (this.#spaces.has(id)) return;
    this.#spaces.set(id, space);
    for (const told of this.#told) told.space(space);
  }

  #standing(id: string, space: raw.Space): Standing {
    const own = standing(space);
    const theirs: Standing = this.#standings.get(id) ?? { ...own, unsynced: 0, peers: [], incidents: [], received: 0, isLeft: false };
    const peers = this.#linked ? theirs.peers : theirs.peers.map((peer) => ({ ...peer, online: false, inSync: false }));
    return {
      unsynced: theirs.unsynced + own.unsynced,
      onlyHere: own.unsynced,
      replicas: own.replicas,
      received: theirs.received,
      isLeft: theirs.isLeft,
      refusal: theirs.refusal,
      peers,
      outdated: theirs.outdated,
      // The owner reports the same missing features.
      incidents: [...theirs.incidents, ...own.incidents.filter(({ code }) => code !== "OUTDATED"), ...this.#incidents],
    };
  }

  #news(id: string): void {
    if (this.#closed) return;
    for (const told of this.#told) told.news(id);
  }

  async #spaceOf(question: Question): Promise<raw.Space> {
    const id = await this.#ask(question);
    const space = this.#spaces.get(id ?? "");
    if (space === undefined) throw new RejoinError("STORAGE", "the space did not reach this tab: reload it");
    return space;
  }

  async #ask(question: Question, patience = 2 * PATIENCE): Promise<string | undefined> {
    if (this.#dead !== undefined) throw this.#dead;
    this.#questions += 1;
    const number = this.#questions;
    let late: ReturnType<typeof setTimeout> | undefined;
    try {
      return await new Promise<string | undefined>((done, failed) => {
        if (patience <= LONGEST) late = setTimeout(() => failed(new RejoinError("STORAGE", SILENT)), patience);
        this.#asked.set(number, { question, sent: this.#linked, done, failed });
        if (this.#linked) this.#wire?.send({ kind: "ask", number, question });
      });
    } finally {
      clearTimeout(late);
      this.#asked.delete(number);
    }
  }

  #answered(number: number, value: string | undefined, failed: Failure | undefined): void {
    const asked = this.#asked.get(number);
    if (failed === undefined) asked?.done(value);
    else asked?.failed(new RejoinError(failed.code, failed.message));
  }

  /** Waits for `kept`. Fails early if the owner is silent, lacks the space or cannot store. */
  #until<T>(id: string, kept: Promise<T>): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      const over = (): void => void this.#waiting.delete(fail);
      const fail = (error: RejoinError): void => {
        over();
        reject(error);
      };
      kept.then(resolve, reject).finally(over);
      if (this.#dead !== undefined) return reject(this.#dead);
      if (this.#lacking.includes(id)) return reject(lacking(id));
      this.#waiting.set(fail, id);
      if (this.#waiting.size === 1) this.#listen();
    });
  }

  /**
   * Pings the owner while waits are pending, and fails the waits if the owner stays silent. The pings continue until the owner
   * answers, because it notices a lost message only when a later one arrives.
   */
  #listen(): void {
    this.#heardOf = true;
    clearInterval(this.#clock);
    this.#clock = setInterval(() => {
      if (!this.#heardOf) this.#fail(new RejoinError("STORAGE", SILENT));
      if (this.#waiting.size === 0 && (this.#heardOf || !this.#linked)) clearInterval(this.#clock);
      this.#heardOf = false;
      this.#tell(["alive"]);
    }, PATIENCE);
  }

  /** Fails all pending waits and requests. */
  #end(error: RejoinError): void {
    this.#fail(error);
    for (const { failed } of this.#asked.values()) failed(error);
  }

  #fail(error: RejoinError): void {
    for (const fail of [...this.#waiting.keys()]) fail(error);
  }
}
