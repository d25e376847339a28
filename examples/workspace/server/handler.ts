// The calls that Skein makes when a client connects, joins the board or writes to the chat.

import { randomUUID } from "node:crypto";
import { type handleUnaryCall, Server } from "@grpc/grpc-js";
import { handlerService } from "@skein-mesh/server";
import pg from "pg";
import { maxText, namePattern } from "../events";
import { post } from "./chat";

interface Push {
  caller: { user: string };
  event: string;
  payload: { json?: string };
  key: string;
}

const reject = (reason: string) => ({ rejection: { reason } });

/** connect believes any name. A real application checks a cookie or a token here. */
function connect({ params: { name = "" } }: { params: Record<string, string> }): object {
  return new RegExp(`^${namePattern}$`, "u").test(name) ? { user: name } : reject("name must have 1 to 20 letters, digits or spaces");
}

function join({ caller }: Pick<Push, "caller">): object {
  return { presence: { key: caller.user } };
}

async function push({ caller, event, payload, key }: Push): Promise<object> {
  const text: unknown = JSON.parse(payload.json || "{}")?.text;
  if (event !== "say") return reject("event must be say");
  if (typeof text !== "string" || !text.trim() || text.length > maxText) return reject(`text must have 1 to ${maxText} characters`);
  await post(caller.user, key || randomUUID(), text);
  return { reply: { status: "ok" } };
}

function unary<Request>(method: (request: Request) => object | Promise<object>): handleUnaryCall<Request, object> {
  return async ({ request }, respond) => {
    try {
      respond(null, await method(request));
    } catch (error) {
      console.error(`handler: ${error}`);
      // A retry cannot repair a value, such as a NUL character, or a violated constraint or policy.
      const invalid = error instanceof pg.DatabaseError && /^(22|23|42501|54|P0)/.test(error.code ?? "");
      respond(null, reject(invalid ? "the database cannot store this text" : "unavailable")); // send repeats after unavailable
    }
  };
}

export const handler = new Server();
handler.addService(handlerService, { connect: unary(connect), join: unary(join), push: unary(push), leave: unary(() => ({})) });
