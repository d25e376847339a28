// The users in a room, from Skein's presence. Topics presence:* have a list without any configuration.

import { Presence, type Channel, type Socket } from "phoenix";
import { parsePerson, type Person } from "./identity";

const maxPeople = 500;

/** Listener receives the changes of the list. */
export interface Listener {
  /** people receives the users, beginning with that of this tab; null while the server does not report them. */
  people(people: Person[] | null): void;
  /** unlisted reports that the server has ended the channel of the list. phoenix.js does not join it again. */
  unlisted(): void;
}

/** Online lists the user of this tab in a room, and reports all users of the room. */
export class Online {
  private channel: Channel | null = null;
  private others: Person[] | null = null;

  constructor(private readonly socket: Socket, private readonly room: string, private readonly listener: Listener) {}

  /** enter lists a person, or replaces the name and the edge in the list. */
  enter(me: Person): void {
    this.leave();
    const channel = this.socket.channel(`presence:${this.room}`, { user_id: me.id, meta: { name: me.name, hue: me.hue, edge: me.edge } });
    this.channel = channel;

    const report = (others: Person[] | null) => {
      if (channel !== this.channel) return;
      this.others = others;
      this.listener.people(others && [me, ...others]);
    };
    report(this.others);

    const presence = new Presence(channel);
    presence.onSync(() => report(presence.list((id, { metas }) => parsePerson({ name: id, ...metas.at(-1), id }))
      .filter((person): person is Person => person !== null && person.id !== me.id)
      .sort((a, b) => a.name.localeCompare(b.name) || a.id.localeCompare(b.id))
      .slice(0, maxPeople)));
    channel.onError(() => report(null));
    channel.onClose(() => {
      report(null);
      if (channel === this.channel) this.listener.unlisted();
    });

    channel.join().receive("timeout", () => report(null)).receive("error", (reply) => {
      report(null);
      const hasNoList = (reply as { reason?: string }).reason === "unmatched topic";
      if (hasNoList && channel === this.channel) this.leave(); // the chat works without the list
    });
  }

  /** leave removes the user from the list. */
  leave(): void {
    const { channel } = this;
    this.channel = null;
    channel?.leave();
  }
}
