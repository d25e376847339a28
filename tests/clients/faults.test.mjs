// The suite has to fail for a client with a known fault. Each fault replaces a piece of the
// JavaScript package, and names the scenario that finds it and the complaint of that scenario.

import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { after, before, describe, test } from "node:test";
import { fileURLToPath } from "node:url";
import { Driver } from "./driver.mjs";
import { random } from "./random.mjs";
import { scenarios } from "./scenarios/index.mjs";
import { Scene } from "./scene.mjs";
import { Stage } from "./stage.mjs";

const faults = {
  "the extra time of a slow period never ends": {
    // The upload doubles the limit once or twice, by chance, and the scenario tolerates a second heartbeat.
    replace: ["this.checkRef === ref", "(this.timeLimit.factor = 4, false)"],
    scenario: "an upload outlasts", complaint: /extra time must end/,
  },
  "a failed request for a token is not repeated": {
    replace: ["if (owner.isOpen) await this.pause(backoff.rejoinAfterMs(tries));", "return false;"],
    scenario: "a failed request is repeated", complaint: /must repeat a failed request/,
  },
  "the client connects and joins although its token has expired": {
    replace: ["await renewed || !this.expired;", "await renewed || Boolean((this.expires = Infinity));"],
    scenario: "does not connect with an expired token", complaint: /handler must receive the user/,
  },
  "a connection whose token has expired in the handshake is used": {
    replace: ["return this.validAtDial && this.token.expired;", "return false;"],
    scenario: "during the handshake", complaint: /handler must receive the user/,
  },
  "joins rely on a token that had expired before the connection": {
    replace: ["text === this.inherited && this.validAtDial", "text === this.inherited"],
    scenario: "before the app returns it", complaint: /handler must receive the user/,
  },
  "joins never carry a newer token": {
    replace: ["? {} : { token: text };", "? {} : {};"],
    // On a slow machine, the first token expires before the first join, which then shows the fault already.
    scenario: "after the grace time", complaint: /must receive a new message|must report "joined"/,
    waits: /must receive a new message/,
  },
  "unsent messages go out under another user": {
    replace: ['if (login === current) return "same";', 'return "same";'],
    scenario: "under the next user", complaint: /"old" must fail with "user changed", but it succeeded/,
  },
  "the client does not state its expected user": {
    replace: ["{ _skein_user: expected }", "{}"],
    scenario: "cookie of another user is refused", complaint: /must receive the refusal/,
  },
  "the stored cursor passes a gap": {
    replace: ["return this.incomplete ? this.complete : this.handled;", "return this.handled;"],
    scenario: "does not pass a gap", complaint: /next start must call onLoad/,
  },
  "the sender forgets its earlier connections": {
    replace: ["if (connection) this.remember(connection);", ""],
    scenario: "stays excluded after a reconnect", complaint: /must receive \[\], but it received \[replayed,live/,
  },
  "each channel blames a message of its own": {
    replace: ["const message = outbox.find(ref);", "const [message] = outbox.queue; weight = suspicionLimit;"],
    scenario: "too large fails alone$", complaint: /must succeed, but it failed with "message too large"/,
  },
  "the error page of a proxy is no sign of the size": {
    replace: ["if (this.largest.size > minProxyLimit) this.blame(1);", ""],
    scenario: "too large for a proxy", complaint: /"(small|photo)" must settle/,
  },
  "a push is repeated after a timeout": {
    replace: ["message.refs.push(number);", "message.refs.push(number); setTimeout(() => (this.interrupt(), this.flush()), 2000);"],
    scenario: "under way", complaint: /must push once on each join/,
  },
  "a moved client pauses": {
    replace: ["return pause - this.length;", "return pause;"],
    scenario: "moves: .* without a pause", complaint: /must return without a pause/,
  },
  "retry times are ignored": {
    replace: ["const time = refusal?.retry_after_ms;", "const time = 0;"],
    scenario: "a refused push", complaint: /must wait 3000 ms/,
  },
  "pushes overtake a failed one": {
    replace: ['? ";next" : ""', '? "" : ""'],
    scenario: "repeated in order", complaint: /must receive \[a,c,d\], but it received/,
  },
  "a Proxy around a channel gets a state of its own": {
    replace: ["function wireOf(object, create) {", "const wires = new WeakMap(); function wireOf(object, create) { return wires.get(object) ?? wires.set(object, create(object)).get(object);"],
    scenario: "under the next user", complaint: /"old" must|the driver .* has ended/,
  },
  "a screen that closes deletes its unsent messages": {
    replace: ["if (!discard) return;", ""],
    scenario: "closed screen goes out", complaint: /must succeed, but it failed with "channel closed"/,
  },
  "the cursor is stored unless the app refuses": {
    replace: ["{ cursor = false, prefix,", "{ cursor = true, prefix,"],
    scenario: "each start loads", complaint: /must report "load"/,
  },
  "a listener that leaves does not move the stored cursor": {
    replace: ["this.channel.store?.saveLastCursor([this.reader]);", ""],
    scenario: "whose listener leaves is handled once", complaint: /must pass the listener/,
  },
  "a further screen lets the others load again": {
    replace: ["this.channel.readers.add(screen.reader);", "for (const { onLoad } of this.channel.readers) onLoad.start(); this.channel.readers.add(screen.reader);"],
    scenario: "two screens share one join", complaint: /must not let the first one load again/,
  },
  "a join without a gap loads": {
    replace: ["if (needsLoadAtJoin && this.onLoad.exists) this.reload(this.onLoad);", "this.onLoad.start();"],
    scenario: "in order, without a load", complaint: /only the first join may call onLoad/,
  },
  "a hidden page makes no further attempt": {
    replace: ["socket.reconnectWhenHidden) socket.connect();", "socket.reconnectWhenHidden) socket.connect(); else this.connection.connector.stop();"],
    scenario: "a hidden start", complaint: /started hidden must connect/,
  },
  "no attempt follows a failed token after a disconnect": {
    replace: ["else this.fail();", ""],
    scenario: "on a silent network connects", complaint: /must report joined|must join/,
  },
  "onRestore gets the messages of any user": {
    replace: ["if (!identity.mayShow(login)) continue;", ""],
    scenario: "user of a token does not see", complaint: /next user must not see the message/,
  },
  "the old token returns after a disconnect by the backend": {
    replace: ["this.identity.sessionEnded();", "this.identity.policyViolated();"],
    scenario: "only a new token connects", complaint: /must not connect with its old token/,
  },
  "the exception of a listener reaches phoenix.js": {
    replace: ["return (...args) => guarded(report, () => listener(...args));", "return listener;"],
    scenario: "callbacks that throw", complaint: /the driver .* has ended/,
  },
  "a message is repeated in silence": {
    replace: ["if (++message.failures !== worthReporting) return;", "return;"],
    scenario: "third failure is reported once", complaint: /onError must hear of the message/,
  },
  "each further failure of a message is reported": {
    replace: ["++message.failures !== worthReporting", "++message.failures < worthReporting"],
    scenario: "third failure is reported once", complaint: /must hear once of "often"/,
  },
  "the pause of a cancelled message holds up the next one": {
    replace: [" || message === this.postponed", ""],
    scenario: "can be cancelled", complaint: /"next" must settle/,
  },
  "a screen counts as loaded during its load": {
    replace: [" && !this.loaders.some(({ call, unfinished }) => call || unfinished)", ""],
    scenario: "loaded after its first success", complaint: /must be unloaded/,
  },
  "a valid token waits for all the time of a request": {
    replace: ["const renewed = this.expired ? renewal :", "const renewed = true ? renewal :"],
    scenario: "a valid token connects", complaint: /must connect before request/,
  },
  "each attempt has a new key": {
    replace: [";key=${key}`", ";key=${key}${number}`"],
    scenario: "random", complaint: /"twice":[1-9]/,
  },
  "joins have no cursor": {
    replace: ["since: this.position,", "since: null,"],
    scenario: "random", complaint: /"lost":[1-9]/, waits: /all messages must arrive/,
  },
};

const source = readFileSync(new URL("../../clients/js/index.js", import.meta.url), "utf8");
const program = fileURLToPath(new URL("drivers/js.mjs", import.meta.url));
const folder = mkdtempSync(path.join(tmpdir(), "skein-faults-"));
const steady = new Stage();
before(() => steady.start());
after(() => steady.stop().then(() => rmSync(folder, { recursive: true })));

describe("the suite fails if", { concurrency: true }, () => {
  for (const [n, [name, { replace: [right, wrong], scenario, complaint, waits = complaint }]] of Object.entries(faults).entries()) {
    test(name, async (t) => {
      assert.equal(source.split(right).length, 2, `the package must contain this once: ${right}`);
      const file = path.join(folder, `${n}.mjs`);
      writeFileSync(file, source.replace(right, () => wrong));
      const driver = new Driver(`"${process.execPath}" "${program}" "${file}"`);
      const stage = scenario === "random" ? new Stage() : steady;
      t.after(() => Promise.all([driver.kill(), stage !== steady && stage.stop()]));
      await Promise.all([driver.start(), stage !== steady && stage.start({ breakable: true })]);

      // Only the wait for what never comes is short.
      const scene = new Scene({ stage, driver, patience: (what) => (waits.test(what) ? 20_000 : 120_000) });
      const play = scenario === "random" ? random : [...scenarios].find(([title]) => new RegExp(scenario).test(title))[1];
      await assert.rejects(scene.play(play, 1), complaint);
    });
  }
});
