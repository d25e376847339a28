// React hooks for channels, queries, lists and presence. Rendering has no effect on the client. A hook only creates a
// member: an object that joins the topic when React subscribes to it, and leaves when React unsubscribes. The argument
// source of each hook is a SkeinClient, or a Socket of phoenix.js.

import { useEffect, useInsertionEffect, useMemo, useSyncExternalStore } from "react";
import { ownerOf } from "../login/rendered-for.js";
import { urlOf } from "./arguments.js";
import { useInitialData } from "./initial-data.js";
import { ListMember } from "./list-member.js";
import { Member } from "./member.js";
import { QueryMember } from "./query-member.js";
import { catchingUp, firstQueryState, idle, joining } from "./state.js";
import { canHideComponents, useMayShow } from "./viewer.js";

/** @import { ListOptions, QueryOptions, RenderedData, Topics } from "../../index.js" */
/** @import { ChannelOptions as Options, ChannelState as State, PresenceEntries as List } from "../../react.js" */
/** @import { Source } from "./arguments.js" */
/** @import { ListState, QueryState } from "./state.js" */

const nobody = /** @type {List} */ ([]);

/**
 * useChannel joins a topic while the component is mounted, and resumes after reconnects.
 * @param {Source | null | undefined} source
 * @param {string | null | undefined} topic
 * @param {Options} options
 * @returns {State & Pick<Member, "send" | "push">}
 */
export function useChannel(source, topic, options = {}) {
  const member = useMember("useChannel", source, topic, options);
  const initial = topic ? joining : idle; // a server has no connection, and must render the same
  const state = useSyncExternalStore(member.subscribe, () => member.state ?? initial, () => initial);
  return useMemo(() => ({ ...state, send: member.send, push: member.push }), [state, member]);
}

/**
 * useList keeps a live list while the component is mounted.
 * @param {Source | null | undefined} source
 * @param {string | null | undefined} topic
 * @param {ListOptions & RenderedData<unknown>} given
 * @returns {ListState & Pick<ListMember, "send" | "push" | "reload">}
 */
export function useList(source, topic, given) {
  const rendered = useInitialData("useList", source, topic, given);
  const options = { ...given, ...rendered };

  // Without a source or a topic, there is no list that follows the arguments. So the data becomes a dependency of the
  // member, which is replaced when the data changes.
  const dataWithoutList = source && topic ? undefined : rendered;
  const member = useMemo(() => new ListMember(source, topic, options), [source, topic, options.event, dataWithoutList]);
  useEffect(() => member.rendered(options));
  const state = useView(source, member);

  // The list gets another URL only after the render, so this render must not call the old items current.
  const isOfOtherURL = state.status === "current" && urlOf(options.load) !== urlOf(member.listOptions.load);
  const { send, push, reload } = member;
  return useMemo(() => {
    return { ...state, ...(isOfOtherURL && catchingUp), send, push, reload };
  }, [state, isOfOtherURL, member]);
}

/**
 * useQuery keeps the result of a route fresh while the component is mounted.
 * @param {Source | null | undefined} source
 * @param {Topics | null | undefined} topics
 * @param {QueryOptions & RenderedData<unknown>} given
 * @returns {QueryState & Pick<QueryMember, "reload">}
 */
export function useQuery(source, topics, given) {
  const rendered = useInitialData("useQuery", source, topics, given);
  const options = { ...given, ...rendered };

  // As in useList, the member depends on the initial data only while there is no query.
  const dataWithoutQuery = source && topics ? undefined : rendered;
  const member = useMemo(() => {
    return new QueryMember(topics ? source : null, topics ?? [], options);
  }, [source, !topics, dataWithoutQuery]);
  useEffect(() => member.rendered(topics ?? [], options));
  const state = useView(source, member);

  // The query gets new arguments only after the render, so this render shows their effect itself.
  const change = member.changeTo(topics ?? [], options);
  const mayShowNext = useMayShow(source, change === "other data" ? ownerOf("useQuery", rendered) : null);
  const initialData = mayShowNext ? rendered.initialData : undefined;
  return useMemo(() => {
    const isOutdated = change !== "none" && state.status === "current";
    const shown = change === "other data" ? firstQueryState(initialData) : { ...state, ...(isOutdated && catchingUp) };
    return { ...shown, reload: member.reload };
  }, [state, change, member, initialData]);
}

/**
 * usePresence joins a topic while the component is mounted, and returns its presence list.
 * @param {Source | null | undefined} source
 * @param {string | null | undefined} topic
 * @param {import("../../react.js").PresenceOptions} options
 * @returns {List}
 */
export function usePresence(source, topic, options = {}) {
  const member = useMember("usePresence", source, topic, { params: options.params }, options);
  return useSyncExternalStore(member.subscribe, () => member.channel?.presence ?? nobody, () => nobody);
}

/**
 * useMember returns the Member of useChannel or usePresence, and gives it the options of each render.
 * @param {string} caller
 * @param {Source | null | undefined} source
 * @param {string | null | undefined} topic
 * @param {Options} options
 * @param {object} given the options as the application has passed them
 * @returns {Member}
 */
function useMember(caller, source, topic, options, given = options) {
  // Each topic gets its own member, so the handlers of a new topic receive nothing from the old one.
  const member = useMemo(() => new Member({ caller, options: given }, source, topic, options), [source, topic]);
  useEffect(() => {
    member.options = options;
  });
  return member;
}

/**
 * useView subscribes to the member of useList or useQuery, and returns the state of its view.
 * @template {ListState | QueryState} S
 * @param {Source | null | undefined} source
 * @param {{ view: import("./view.js").View<S>, subscribe: (render: () => void) => () => void }} member
 * @returns {S}
 */
function useView(source, { view, subscribe }) {
  // <Activity> ends all other kinds of effect when it hides a component, so only this one can tell an unmount.
  useInsertionEffect(() => (canHideComponents ? view.mount() : undefined), [view]);
  const state = useSyncExternalStore(subscribe, () => view.state, () => view.first);

  // Each later state comes from a query or a list, which has checked the user.
  const mayShow = useMayShow(source, state === view.first ? view.ownerOfFirst : null);
  return mayShow ? state : view.blank;
}
