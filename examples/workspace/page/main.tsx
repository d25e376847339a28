// Asks for a name, connects one client, and shows the workspace.

import { SkeinClient } from "@skein-mesh/client";
import { useChannel, usePresence } from "@skein-mesh/client/react";
import { StrictMode } from "react";
import { createRoot } from "react-dom/client";
import { namePattern } from "../events";
import { Avatar } from "./avatar";
import { Board } from "./board";
import { Chat } from "./chat";
import { Feed } from "./feed";

const url = document.body.dataset.socket!;
const name = new URLSearchParams(location.search).get("name") ?? "";
const isName = new RegExp(`^${namePattern}$`, "u").test(name);
const client = isName ? new SkeinClient(url, { expectedUser: name, params: { name } }) : null;
client?.connect();

function Login() {
  return (
    <form className="login card">
      <h1>Workspace</h1>
      <label htmlFor="name">Choose a name of up to 20 letters</label>
      <input id="name" name="name" pattern={namePattern} required autoFocus autoComplete="off" />
      <button className="primary">Enter</button>
    </form>
  );
}

function Workspace({ client }: { client: SkeinClient }) {
  const { status } = useChannel(client, "board");
  const users = usePresence(client, "board").map(({ key }) => key);
  return (
    <main>
      <header>
        <h1>Workspace</h1>
        <span id="status" role="status" className={status}>{status === "joined" ? "Live" : "Connecting"}</span>
        <span id="users">{users.map((user) => <Avatar key={user} name={user} />)}</span>
      </header>
      <Board client={client} users={users} />
      <Chat client={client} />
      <Feed url={`${url.replace(/^ws/, "http")}/sse?${new URLSearchParams({ topic: "feed", name })}`} />
    </main>
  );
}

createRoot(document.getElementById("root")!).render(<StrictMode>{client ? <Workspace client={client} /> : <Login />}</StrictMode>);
