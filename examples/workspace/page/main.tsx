// Asks for a name, opens one socket, and shows the workspace.

import { backoff } from "@skein-mesh/client";
import { useChannel, usePresence } from "@skein-mesh/client/react";
import { Socket } from "phoenix";
import { StrictMode } from "react";
import { createRoot } from "react-dom/client";
import { namePattern } from "../events";
import { Avatar } from "./avatar";
import { Board } from "./board";
import { Chat } from "./chat";
import { Feed } from "./feed";

const url = document.body.dataset.socket!;
const name = new URLSearchParams(location.search).get("name") ?? "";
const socket = new RegExp(`^${namePattern}$`, "u").test(name) ? new Socket(url, { ...backoff, params: { name } }) : null;
socket?.connect();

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

function Workspace({ socket }: { socket: Socket }) {
  const { status } = useChannel(socket, "board");
  const users = usePresence(socket, "board").map(({ key }) => key);
  return (
    <main>
      <header>
        <h1>Workspace</h1>
        <span id="status" role="status" className={status}>{status === "joined" ? "Live" : "Connecting"}</span>
        <span id="users">{users.map((user) => <Avatar key={user} name={user} />)}</span>
      </header>
      <Board socket={socket} users={users} />
      <Chat socket={socket} />
      <Feed url={`${url.replace(/^ws/, "http")}/sse?${new URLSearchParams({ topic: "feed", name })}`} />
    </main>
  );
}

createRoot(document.getElementById("root")!).render(<StrictMode>{socket ? <Workspace socket={socket} /> : <Login />}</StrictMode>);
