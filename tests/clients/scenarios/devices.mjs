import { setTimeout as sleep } from "node:timers/promises";
import { allNeed, failing } from "../scene.mjs";

export default allNeed("app", {
  // These are the steps of one scenario, because each device costs a process.
  async "a hidden start, a frozen page and a new network each end in a connection"(scene) {
    const [room, app] = [scene.topic("room"), await scene.onDevice({ heartbeat: 3_600_000 })];
    const { token } = app;
    app.token = failing(Infinity);
    app.device("hidden");
    app.connect();
    app.open(room);
    await sleep(3000); // a client may try while it is hidden, but need not
    app.token = token;
    app.device("active");
    await scene.until("a client that has started hidden must connect", () => app.all("joined", room).length > 0);

    const ids = [];
    for (const state of ["frozen", "offline"]) {
      app.network.silence();
      app.send(room, `before-${state}`);
      app.device(state);
      await scene.stage.publish(room, `while-${state}`);
      app.device("active");
      await app.succeeds(`before-${state}`);
      ids.push(`while-${state}`, `before-${state}`);
      await app.receives(room, ids);
    }
  },

  async "a new login on a silent network connects, although its first token fails"(scene) {
    const room = scene.topic("room");
    const app = await scene.start(room);
    app.network.silence();
    app.token = failing(1, app.token);
    await app.rejoins(room, () => app.logIn(app.user));
    await app.receives(room, []);
  },
});
