// The messages of proto/skein/fleet/v1 and proto/skein/admin/v1 that the dashboard shows, as
// protojson writes them: zero values are missing, 64-bit numbers and NaN are strings.

export type Level = "LEVEL_WELL" | "LEVEL_MOVING" | "LEVEL_NOTICE" | "LEVEL_TROUBLE";
export type Value = number | string;

export interface Overview {
  time: string;
  instance?: string;
  planner?: string;
  version?: string;
  headline?: Headline;
  problems?: Problem[];
  edges?: Edge[];
  routers?: Router[];
  presence?: string[];
  rebalancing?: Rebalancing;
  busiestTopics?: { topic: string; messages?: number; deliveries?: number }[];
  slowClients?: { connectionId: string; user?: string; queueBytes?: string }[];
  handlers?: HandlerRate[];
  handlerStates?: HandlerState[];
  latest?: Series;
  latestEvents?: FleetEvent[];
}

export interface HandlerRate {
  namespace?: string;
  calls?: number;
  failed?: number;
  p99Ms?: number;
}

export interface HandlerState {
  target: string;
  uses?: string[];
  condition?: string;
  capacity?: number;
  ceiling?: number;
  inFlight?: number;
  rate?: number;
  waitingPushes?: number;
  waitingJoins?: number;
  waitingConnects?: number;
  waitingBackground?: number;
  oldestWaitMs?: number;
  deferred?: number;
  busiestTenants?: { tenant?: string; user?: string; callsPerSecond?: number }[];
}

export interface Headline {
  level: Level;
  title: string;
  detail?: string;
  since?: string;
  drainEdge?: string;
}

export interface Problem {
  check: string;
  subject: string;
  level: Level;
  since?: string;
  text: string;
  meaning?: string;
  advice?: string;
  runbook?: string;
}

export interface Edge {
  id: string;
  host?: string;
  group?: string;
  version?: string;
  state?: "EDGE_STATE_STARTING" | "EDGE_STATE_READY" | "EDGE_STATE_DRAINING";
  gone?: string;
  connections?: number;
  target?: number;
  weight?: number;
  cpu?: number;
  deliveryP50Ms?: number;
  deliveryP99Ms?: number;
  late?: boolean;
}

export interface Router {
  id: string;
  host?: string;
  version?: string;
  state?: string;
  gone?: string;
  topics?: number;
  queueBytes?: number;
  unknown?: string;
}

export interface Rebalancing {
  phase?: "PHASE_BALANCED" | "PHASE_WAITING" | "PHASE_WEIGHTING" | "PHASE_MOVING" | "PHASE_DRAINING" | "PHASE_PAUSED";
  reason?: string;
  gates?: { name: string; reason?: string }[];
  began?: string;
  predicted?: number;
  moved?: number;
  secondsLeft?: number;
  rate?: number;
  overrides?: {
    paused?: boolean;
    rollout?: { from: string; to: string; rate?: number; paused?: boolean; canary?: { percent?: number; clients?: string } };
    choice?: { chosen?: string; since?: string };
    drains?: { edge: string }[];
    pausedBy?: string;
  };
  rollout?: RolloutState;
}

export interface RolloutState {
  stage?: string;
  from?: string;
  to?: string;
  canary?: boolean;
  summary?: string;
  details?: string[];
  serving?: string;
  left?: Value;
  canPause?: boolean;
  canResume?: boolean;
  canAbort?: boolean;
  blocked?: boolean;
  standIn?: string;
}

export interface Series {
  end?: string;
  intervalMs?: number;
  edges?: { edge: string; group?: string; connections?: Value[]; deliveryP50Ms?: Value[]; deliveryP99Ms?: Value[] }[];
  published?: Value[];
  delivered?: Value[];
  opened?: Value[];
  closed?: ReasonSeries[];
  rejectedJoins?: ReasonSeries[];
  rejectedSockets?: ReasonSeries[];
}

export interface ReasonSeries {
  reason: string;
  rates?: Value[];
}

export interface FleetEvent {
  time: string;
  kind: string;
  subject: string;
  text: string;
  by?: string;
}

export interface Timeline {
  hour?: Series;
  recent?: Series;
  events?: FleetEvent[];
}

export interface Receiver {
  id: string;
  reason?: string;
  channels?: string;
  problem?: string;
}

/** Part is the result of a call to the fleet, or the reason why there is none. */
export interface Part<T> {
  value?: T;
  problem?: string;
}

export interface Trace {
  owner?: string;
  receivers?: Receiver[];
}

export interface Online {
  presences: number;
  keys: number;
  users: { key: string; devices?: Value; since?: string }[];
  next?: string;
}

export interface ConnectionList {
  matched?: Value;
  connections?: Connection[];
  edges?: number;
  unresponsive?: { edge: string; reason: string }[];
  nextPageToken?: string;
  endings?: Ending[];
}

export interface TopicInfo {
  trace: Part<Trace>;
  connections: Part<ConnectionList>;
  online: Part<Online>;
}

export interface UserInfo {
  connections: Part<ConnectionList>;
  selected: Part<Connection>;
}

export interface TailMessage {
  time: string;
  event: string;
  payload: string;
  cut?: boolean;
  bytes?: number;
  skipped?: number;
}

export interface Ending {
  time: string;
  kind: string;
  topic?: string;
  reason?: string;
  detail?: string;
  count?: number;
  edge?: string;
}

export interface Connection {
  edge: string;
  connectionId: string;
  user?: string;
  presenceKey?: string;
  transport?: string;
  mount?: string;
  address?: string;
  age?: string;
  idleTime?: string;
  queueBytes?: string;
  pendingPushes?: number;
  closing?: boolean;
  channels?: number;
  topics?: string[];
}

/** Session describes the user of the page. */
export interface Session {
  login: string; // "none", or a list of "key" and "oidc"
  reason?: string; // why a login failed
  user?: string;
  scopes?: string[];
  token?: string;
  fleet?: string;
  demo?: boolean;
}

/** Comparison describes the options in which two groups differ, as skein rollout prints them. */
export interface Comparison {
  summary: string;
  lines?: string[];
  omitted?: string;
}

/** Preview describes the effect of an action before it is run. */
export interface Preview {
  title: string;
  text?: string;
  rows?: [string, string][];
  command?: string;
  allowed?: boolean;
  scope?: string;
  confirm?: string;
  button?: string;
  basis?: string;
}
