// The environment variables of Client.fromEnv. They follow the same rules as FromEnv of the Go client.

import { readFileSync } from "node:fs";
import process from "node:process";

/**
 * fromEnv returns the arguments of a client.
 * @param {import("./index.js").ClientOptions} overrides
 * @returns {[string[], import("./index.js").ClientOptions]}
 */
export function fromEnv(overrides) {
  const routers = addresses();
  const options = { apiKey: apiKey(), tls: tls(), insecure: insecure(), failureTimeout: patience(), ...overrides };

  const remote = routers.find((address) => !/^(localhost|127\.[\d.]+|\[::1\]):\d+$/.test(address));
  const exposesKey = options.apiKey && !options.tls && !options.insecure && remote;
  if (exposesKey) {
    throw new TypeError(
      `API key without TLS to the remote address ${remote}; ` +
        "set SKEIN_TLS_CA, or SKEIN_INSECURE=true if you trust the network",
    );
  }
  return [routers, options];
}

/** @returns {string[]} */
function addresses() {
  const list = process.env.SKEIN_ROUTER || "127.0.0.1:5000";
  const found = list.match(/[^,\s]+/g);
  if (found && !/https?:\/\//.test(list)) return found;
  throw new TypeError(`SKEIN_ROUTER is "${list}"; set it to gRPC addresses, such as r1:5000,r2:5000`);
}

/** @returns {string | undefined} */
function apiKey() {
  const { SKEIN_API_KEY: key, SKEIN_API_KEY_FILE: path } = process.env;
  if (!path) return key || undefined;
  if (key) throw new TypeError("SKEIN_API_KEY and SKEIN_API_KEY_FILE are both set; remove one of them");

  const newest = read("SKEIN_API_KEY_FILE").trim().split("\n").at(-1); // during a rotation, the file has several keys
  if (!newest) throw new TypeError(`SKEIN_API_KEY_FILE: ${path} is empty; write the API key into it`);
  return newest;
}

/** @returns {import("./index.js").ClientOptions["tls"]} */
function tls() {
  const { SKEIN_TLS_CA, SKEIN_TLS_SERVER_NAME, SKEIN_TLS_CERT, SKEIN_TLS_KEY } = process.env;
  if (!SKEIN_TLS_CA) {
    const stray = ["SKEIN_TLS_SERVER_NAME", "SKEIN_TLS_CERT", "SKEIN_TLS_KEY"].find((name) => process.env[name]);
    if (stray) throw new TypeError(`${stray} is set without SKEIN_TLS_CA; set that to the fleet's ca.crt`);
    return undefined;
  }

  const ca = read("SKEIN_TLS_CA");
  if (!ca.includes("-----BEGIN CERTIFICATE-----")) {
    throw new TypeError("SKEIN_TLS_CA: the file has no certificate as PEM; name the fleet's ca.crt");
  }
  if (Boolean(SKEIN_TLS_CERT) !== Boolean(SKEIN_TLS_KEY)) {
    throw new TypeError("only one of SKEIN_TLS_CERT and SKEIN_TLS_KEY is set; set both, or neither");
  }

  const own = SKEIN_TLS_CERT ? { cert: read("SKEIN_TLS_CERT"), key: read("SKEIN_TLS_KEY") } : {};
  return { ca, servername: SKEIN_TLS_SERVER_NAME || undefined, ...own };
}

/**
 * read returns the text of the file that a variable names. Its error omits the path, which may be a pasted secret.
 * @param {string} name
 * @returns {string}
 */
function read(name) {
  let code;
  try {
    return readFileSync(process.env[name] ?? "", "utf8");
  } catch (error) {
    code = /** @type {{code?: string}} */ (error).code;
  }
  throw new TypeError(`${name}: ${code}; set it to the path of a readable file`);
}

/** @returns {boolean} */
function insecure() {
  const text = process.env.SKEIN_INSECURE || "false";
  if (/^(1|t|true)$/i.test(text)) return true;
  if (/^(0|f|false)$/i.test(text)) return false;
  throw new TypeError(`SKEIN_INSECURE is "${text}"; set it to true or false`);
}

/** @returns {number} */
function patience() {
  const text = process.env.SKEIN_FAILURE_TIMEOUT || "3s";
  const [, amount, unit] = /^([\d.]+)(m?s)$/.exec(text) ?? [];
  const milliseconds = Number(amount) * (unit === "s" ? 1000 : 1);
  if (milliseconds >= 3000 && milliseconds <= 20_000) return milliseconds;
  throw new TypeError(`SKEIN_FAILURE_TIMEOUT is "${text}"; set it to failure_timeout of the fleet, from 3s to 20s`);
}
