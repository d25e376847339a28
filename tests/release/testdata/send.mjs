import { SkeinClient } from "@skein-mesh/client";
import WebSocket from "ws";

const client = new SkeinClient(process.argv[2], { transport: WebSocket });
client.connect();
await client.join("room:1").send("message", { text: "Hello" });
await client.close();
