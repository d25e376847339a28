import callbacks from "./callbacks.mjs";
import cursors from "./cursors.mjs";
import devices from "./devices.mjs";
import expected from "./expected.mjs";
import moves from "./moves.mjs";
import receiving from "./receiving.mjs";
import screens from "./screens.mjs";
import sending from "./sending.mjs";
import slow from "./slow.mjs";
import status from "./status.mjs";
import store from "./store.mjs";
import tokens from "./tokens.mjs";
import users from "./users.mjs";
import waiting from "./waiting.mjs";

/** scenarios has all scenarios by their full name. They run at the same time, and break no process. */
export const scenarios = new Map(Object.entries({ receiving, sending, waiting, moves, slow, tokens, store, cursors, users, expected, screens, callbacks, status, devices })
  .flatMap(([group, all]) => Object.entries(all).map(([name, scenario]) => [`${group}: ${name}`, scenario])));
