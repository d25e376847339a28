// The page of frameworks.test.mjs. Its function show opens screens with the recipe of docs/react.md or docs/vue.md.

import * as React from "react";
import { createRoot } from "react-dom/client";
import * as Vue from "vue";
import { useList, usePresence } from "../../../clients/js/react.js";
import { SkeinClient, backoff } from "../../../clients/js/index.js";

const textOf = ({ messages, users, status, error }) =>
  `${users}: ${messages.map(({ text }) => text)}${status === "current" ? "" : ` (${error?.reason ?? status})`}`;

const frameworks = {
  react(useRoom, id) {
    const root = createRoot(document.querySelector("main"));
    function Room() {
      const room = useRoom(id);
      window.say = room.say;
      return React.createElement("p", null, textOf(room));
    }
    return (keys) => root.render(React.createElement(React.StrictMode, null, keys.map((key) => React.createElement(Room, { key }))));
  },
  vue(useRoom, id) {
    const shown = Vue.ref([]);
    const Room = Vue.defineComponent(() => {
      const room = Vue.reactive(useRoom(id));
      window.say = room.say;
      return () => Vue.h("p", textOf(room));
    });
    Vue.createApp(() => shown.value.map((key) => Vue.h(Room, { key }))).mount("main");
    return (keys) => (shown.value = keys);
  },
};

window.start = async ({ framework, recipe, phoenix, polls, url, id }) => {
  const wrap = framework === "vue" ? Vue.reactive : (value) => value;
  const { Socket, LongPoll } = phoenix ? await import(`/phoenix/${phoenix}`) : {};
  const getToken = async () => (await (await fetch(`/token/${id}`)).json()).token;
  const target = phoenix ? wrap(new Socket(url, { ...backoff, transport: polls && LongPoll })) : url;
  const client = wrap(new SkeinClient(target, { getToken, store: localStorage, onError() {} }));
  const { onMounted, onUnmounted, shallowReactive, toRefs } = Vue;
  const scope = { client, socket: client, useList, usePresence, onMounted, onUnmounted, shallowReactive, toRefs };
  const useRoom = Function(...Object.keys(scope), `return ${recipe}`)(...Object.values(scope));
  Object.assign(window, { client, show: frameworks[framework](useRoom, id) });
  client.connect();
};
