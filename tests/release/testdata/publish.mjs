import { Client } from "@skein-mesh/server";

const client = new Client([process.argv[2]]);
await client.publish("room:1", "message", { text: "Hello" });
client.close();
