// Mounts the chat. Its id is in the URL, as in /?chat=holiday.

import { StrictMode } from "react";
import { createRoot } from "react-dom/client";
import Chat from "./chat";

const id = new URLSearchParams(location.search).get("chat") ?? "first";
createRoot(document.getElementById("root")!).render(<StrictMode><Chat id={id} /></StrictMode>);
