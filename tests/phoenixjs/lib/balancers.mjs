// HAProxy and nginx with the files of deploy/, in front of one address.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { addresses, host } from "./fleet.mjs";
import { eventually } from "./wait.mjs";

/**
 * @typedef {{ url: string, secure: string, stop: () => Promise<void> }} Balancer
 * @typedef {{ target: string, pem: string, silence: number }} Settings pem has a certificate and its key; silence is in seconds
 */

/** Forwarder passes TCP connections to its target of the moment, and refuses them without one. */
export class Forwarder {
  /** @type {string | null} */
  target = null;
  host = "";
  #server = net.createServer((near) => {
    if (!this.target) return void near.destroy();
    const [address, port] = this.target.split(":");
    const far = net.connect(Number(port), address);
    for (const [from, to] of [[near, far], [far, near]]) from.setNoDelay().on("error", () => to.destroy()).pipe(to);
  });

  /** @returns {Promise<Forwarder>} */
  async start() {
    await once(this.#server.listen(0, host).unref(), "listening");
    this.host = `${host}:${/** @type {net.AddressInfo} */ (this.#server.address()).port}`;
    return this;
  }
}

/** @type {(file: string, changes: [string, string][]) => string} */
function shipped(file, changes) {
  return changes.reduce((text, [old, changed]) => {
    assert.ok(text.includes(old), `${file} does not contain ${old}`);
    return text.replaceAll(old, () => changed);
  }, readFileSync(new URL(`../../../deploy/${file}`, import.meta.url), "utf8"));
}

/** @type {(program: string, configure: (folder: string, plain: string, secure: string) => string, args: (file: string) => string[]) => Promise<Balancer>} */
async function launch(program, configure, args) {
  const folder = mkdtempSync(path.join(tmpdir(), `skein-${program}-`));
  const [plain, secure] = await addresses(2);
  const file = path.join(folder, "config");
  writeFileSync(file, configure(folder, plain, secure));
  const child = spawn(program, args(file), { stdio: ["ignore", "ignore", "pipe"], env: { PATH: `${process.env.PATH}:/usr/sbin`, MAXCONN: "200" } });
  const exited = once(child, "exit");
  let log = "";
  child.stderr.on("data", (data) => (log += data));
  await eventually(`${program} forwards`, async () => {
    assert.equal(child.exitCode, null, log);
    return (await fetch(`http://${plain}/readyz`).catch(() => null))?.ok;
  });
  const stop = async () => {
    child.kill();
    await exited;
    rmSync(folder, { recursive: true });
  };
  return { url: `http://${plain}`, secure: `https://${secure}`, stop };
}

/** @type {(settings: Settings) => Promise<Balancer>} The target changes its edge, so there are no health checks. */
export function haproxy({ target, pem, silence }) {
  return launch("haproxy", (_, plain, secure) => shipped("haproxy/http.cfg", [
    ["presetenv LISTEN :8080", `presetenv LISTEN ${plain}\n\tpresetenv EDGE_1 unused`],
    ["presetenv STATS 127.0.0.1:8404", `presetenv STATS abns@skein-${plain.replace(":", "-")}`],
    ["# bind :443 ssl crt /etc/haproxy/certs/", `bind ${secure} ssl crt ${pem}`],
    ["check port 4001 inter 1s fall 2 rise 1 agent-check agent-port 4002 agent-inter 1s", ""],
    ['"${EDGE_1}:4000"', target],
    [" 45s", ` ${silence}s`],
  ]), (file) => ["-db", "-f", file]);
}

/** @type {(edges: { host: string, admin: string, agent: string }[]) => Promise<Balancer>} As in deploy/compose. */
export function haproxyOfDemo(edges) {
  const port = (/** @type {string} */ address) => address.split(":")[1];
  const servers = edges.map(({ host, admin, agent }, i) =>
    `\tserver edge-${i} ${host} port ${port(admin)} agent-port ${port(agent)}\n`);
  return launch("haproxy", (_, plain) => shipped("haproxy/http.cfg", [
    ["presetenv LISTEN :8080", `presetenv LISTEN ${plain}\n\tsetenv DEMO true\n\tsetenv MAXCONN auto`],
    ["presetenv STATS 127.0.0.1:8404", `presetenv STATS abns@skein-${plain.replace(":", "-")}`],
    [".if defined(EDGE_1)", `${servers.join("")}.if defined(EDGE_1)`],
  ]), (file) => ["-db", "-f", file]);
}

/** @type {(settings: Settings) => Promise<Balancer>} */
export function nginx({ target, pem, silence }) {
  return launch("nginx", (folder, plain, secure) => shipped("nginx/http.conf", [
    ["listen 8080", `listen ${plain}`],
    ["# listen 443", `listen ${secure}`],
    [" ...;", ` ${pem};`],
    ["include edges.conf;", `server ${target} max_fails=0;`],
    ["/run/", `${folder}/`],
    ["/var/log/nginx/", `${folder}/`],
    ["\nhttp {", `\nhttp { ${["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((kind) => `${kind}_temp_path ${folder}/${kind};`).join(" ")}`],
    [" 45s", ` ${silence}s`],
  ]), (file) => ["-c", file, "-g", "daemon off; master_process off;"]);
}
