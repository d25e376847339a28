// Writes the files through which the services of deploy/compose receive their options. With --check, it fails if
// one is out of date. docs/decisions/0048-options-in-compose.md explains their form.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, relative } from "node:path";
import { fileURLToPath } from "node:url";

process.chdir(fileURLToPath(new URL("../../deploy/compose/", import.meta.url)));

const services = ["router", "presence", "edge"];

// The Compose files set these, mostly because the addresses and paths of a user's machine are wrong in a container.
const setByFiles = [
  /^(id|listen|admin|agent|routers|join|http|advertise|revision|site|bridge)$/,
  /^(demo|insecure|namespaces|watch_config|token_keys)$/,
  /^(grpc|gossip|tls|public_tls|proxy|dashboard|kubernetes)(_|$)/,
  /_(file|ca)$/,
];

const common = `SKEIN_CLUSTER SKEIN_LOG_LEVEL SKEIN_OTLP_ENDPOINT SKEIN_TRACE_CLIENTS SKEIN_TRACE_PERSONAL_DATA
  SKEIN_TRACE_RATIO SKEIN_TRACE_TOPICS OTEL_BSP_MAX_QUEUE_SIZE OTEL_EXPORTER_OTLP_CERTIFICATE
  OTEL_EXPORTER_OTLP_COMPRESSION OTEL_EXPORTER_OTLP_HEADERS OTEL_EXPORTER_OTLP_INSECURE
  OTEL_EXPORTER_OTLP_METRICS_ENDPOINT OTEL_EXPORTER_OTLP_METRICS_HEADERS OTEL_EXPORTER_OTLP_METRICS_PROTOCOL
  OTEL_EXPORTER_OTLP_PROTOCOL OTEL_EXPORTER_OTLP_TIMEOUT OTEL_EXPORTER_OTLP_TRACES_ENDPOINT
  OTEL_EXPORTER_OTLP_TRACES_HEADERS OTEL_EXPORTER_OTLP_TRACES_PROTOCOL OTEL_METRIC_EXPORT_INTERVAL
  OTEL_RESOURCE_ATTRIBUTES OTEL_SDK_DISABLED OTEL_TRACES_EXPORTER OTEL_TRACES_SAMPLER
  OTEL_TRACES_SAMPLER_ARG`.split(/\s+/);

/** @type {(service: string) => string[]} */
function ownVariables(service) {
  const sections = readFileSync("../helm/skein/files/options.yaml", "utf8").split(/^(?=\w)/m);
  const options = sections.find((text) => text.startsWith(`${service}:`))?.match(/(?<=^ {2})\w+/gm);
  if (!options) throw new Error(`the chart lists no options of ${service}`);

  return options
    .filter((option) => !setByFiles.some((pattern) => pattern.test(option)))
    .map((option) => `SKEIN_${option.toUpperCase()}`)
    .filter((variable) => !common.includes(variable))
    .sort();
}

/** @type {Record<string, string[]>} The variables without a default, by their receiver. */
const lists = { common, outbox: ["SKEIN_DATABASE", "SKEIN_FAILURE_TIMEOUT", "SKEIN_NOTIFY_DATABASE", "SKEIN_POLL"] };
for (const service of services) lists[service] = ownVariables(service);
lists.edge = [...lists.edge, "SKEIN_FILTER_PARAMS"].sort(); // only for a rollback to 0.14.0, which logs values

/** @type {Record<string, string>} */
const defaults = {
  // Compose cannot set a variable for one profile. With #optional, services record no traces until the
  // name of the collector exists, so the profile "observability" is all that tracing needs.
  OTEL_EXPORTER_OTLP_ENDPOINT: "http://collector:4317#optional",
  OTEL_METRICS_EXPORTER: "none", // Prometheus scrapes the metrics
  SKEIN_DEMO: "true",
};

/** @typedef {{lists: string[], defaulted: string[]}} Options What one service receives. */
/** @typedef {(options: Options, root: string) => string[]} Form How it does so; root leads to deploy/compose. */

/** @type {(service: string) => Options} */
const inFleet = (service) => ({
  lists: ["common", service],
  defaulted: Object.keys(defaults).filter((variable) => variable !== "SKEIN_DEMO" || service === "edge"),
});

/** @type {(service: string) => Options} */
const inDevelopment = (service) => ({ lists: [service], defaulted: [] });

// internal/assembly/compose.go and deploy/compose/replace know the placeholder, and the names of the copies.
const placeholder = "needs-skein-0.12";

/** @type {(variable: string) => string} */
const copyOf = (variable) => `given_to_${variable.toLowerCase()}`;

/** @type {(lines: string[]) => string[]} */
const indent = (lines) => lines.map((line) => `  ${line}`);

/** @type {(variable: string) => string} */
const withDefault = (variable) => `  - ${variable}=\${${variable}:-${defaults[variable]}}`;

/** @type {(options: Options) => string[]} */
const copies = (options) =>
  [...options.defaulted, ...options.lists.flatMap((name) => lists[name])]
    .map((variable) => `  - ${copyOf(variable)}=\${${variable}:-${defaults[variable] ?? ""}}`);

/** @type {Form} */
function forCompose2(options, root) {
  const plain = options.lists.flatMap((name) => lists[name]);

  return [
    "env_file:",
    ...options.defaulted.map((variable) => `  - ${root}/env/\${${variable}:+given/}${variable}.env`),
    ...plain.map((variable) => `  - ${root}/env/given\${${variable}:+/${variable}}.env`),
    "environment:",
    ...copies(options),
  ];
}

/** @type {Form} */
function forAnyCompose(options, root) {
  // Here the value itself is a segment of the path, which a URL cannot be.
  const urls = options.defaulted.filter((variable) => defaults[variable].includes("/"));
  const words = options.defaulted.filter((variable) => !urls.includes(variable));

  return [
    "env_file:",
    ...words.map((variable) => `  - ${root}/env/given/\${${variable}:-}/../${variable}.env`),
    ...options.lists.map((name) => `  - ${root}/env/${name}.env`),
    "environment:",
    ...urls.map(withDefault),
    ...copies(options),
  ];
}

/** @type {Form} */
function forPodman(options) {
  const plain = options.lists
    .flatMap((name) => lists[name])
    .filter((variable) => variable !== "SKEIN_API_KEYS"); // it would override env/no-api-keys.env

  return [
    "environment:",
    ...options.defaulted.map(withDefault),
    ...plain.map((variable) => `  - \${${variable}:+${variable}=$${variable}}`),
  ];
}

/** @type {(service: string, tag: string) => string[]} */
function image(service, tag) {
  if (!services.includes(service)) return [];
  return [`image: skein-${service}:\${${tag}:-local}`, `build: {args: {VERSION: "\${${tag}:-local}"}}`];
}

/** @type {(file: string, purpose: string, lines: string[]) => void} */
function write(file, purpose, lines) {
  const origin = "# Generated by make gen. Do not edit. See docs/decisions/0048-options-in-compose.md.";
  const text = [`# ${purpose}`, origin, "", ...lines, ""].join("\n");

  if (!process.argv.includes("--check")) {
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
  } else if (readFileSync(file, "utf8") !== text) {
    throw new Error(`deploy/compose/${file} is out of date: run make gen and commit the result`);
  }
}

/** @typedef {(service: string, root: string) => string[]} Definition */

/** @type {(file: string, purpose: string, names: string[], define: Definition) => void} */
function writeServices(file, purpose, names, define) {
  const root = relative(dirname(file), ".") || ".";
  const definitions = names.flatMap((name) => [`${name}:`, ...indent(define(name, root))]);

  write(file, purpose, ["services:", ...indent(definitions)]);
}

write("env/given.env", "Services read this empty file in place of each file in given/ whose variable is not set.", []);
for (const variable of new Set([...Object.values(lists).flat(), ...Object.keys(defaults)])) {
  write(`env/given/${variable}.env`, 'Passes on the value of your shell, of .env or of an "include".', [
    `${variable}=\${${copyOf(variable)}:-${placeholder}}`,
    variable,
  ]);
}
for (const [variable, value] of Object.entries(defaults)) {
  write(`env/${variable}.env`, "The default of the Compose fleet.", [`${variable}="${value}"`]);
}
for (const [name, variables] of Object.entries(lists)) {
  const receiver = name === "common" ? "every service" : `the service ${name}`;
  write(`env/${name}.env`, `The variables that ${receiver} takes from your shell or from .env.`, variables);
}

const withOutbox = [...services, "outbox"];
for (const [folder, form] of Object.entries({ ".": forAnyCompose, v2: forCompose2 })) {
  writeServices(`${folder}/options.yaml`, "The options of services that name their own images.", services,
    (service, root) => form(inDevelopment(service), root));
  writeServices(`${folder}/tags/images.yaml`, "Images and options of services without their own tag.", withOutbox,
    (service, root) => [...image(service, "SKEIN_TAG"), ...form(inFleet(service), root)]);
  writeServices(`${folder}/tags/own/images.yaml`, "Images and options of services with their own tag.", services,
    (service, root) => [...image(service, `SKEIN_${service.toUpperCase()}_TAG`), ...form(inFleet(service), root)]);
}
writeServices("v2/podman.yaml", "The form of options.yaml for podman-compose.", services,
  (service, root) => forPodman(inDevelopment(service), root));
writeServices("v2/tags/podman.yaml", "The form of images.yaml for podman-compose.", withOutbox,
  (service, root) => [...image(service, "SKEIN_TAG"), ...forPodman(inFleet(service), root)]);
