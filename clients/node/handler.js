// Checks the responses of gRPC handlers. The serializer of gRPC drops whatever it does not know, and Skein takes the
// empty rest as consent, so a mistaken rejection would admit the client.

import console from "node:console";
import descriptors from "./dist/descriptors.js";

/**
 * @typedef {{type: string, rule?: string}} Field
 * @typedef {{fields?: Record<string, Field>, nested?: Record<string, Type>}} Type a message, or a package of them
 * @typedef {import("@grpc/grpc-js").ServiceDefinition} Service
 */

const PACKAGE = "skein.handler.v1";

/**
 * The values that each scalar type takes. gRPC would convert any other, such as an object to "[object Object]".
 * @type {Record<string, {wanted: string, accepts: (value: unknown) => boolean}>}
 */
const scalars = {
  string: { wanted: "a string", accepts: (value) => typeof value === "string" || isWhole(value) },
  bytes: { wanted: "a Uint8Array", accepts: (value) => value instanceof Uint8Array || typeof value === "string" },
  bool: { wanted: "true or false", accepts: (value) => typeof value === "boolean" },
};
const number = { wanted: "a number", accepts: (/** @type {unknown} */ value) => isNumeric(value) };

/** @type {(value: unknown) => boolean} */
const isWhole = (value) => Number.isInteger(value) || typeof value === "bigint";

/** @type {(value: unknown) => boolean} */
const isNumeric = (value) => Number.isFinite(value) || typeof value === "bigint" || isDigits(value);

/** @type {(value: unknown) => boolean} */
const isDigits = (value) => typeof value === "string" && /^-?\d+$/.test(value);

/**
 * checked returns a service whose calls fail unless their responses have exactly the form of their messages.
 * @param {Service} service
 * @returns {Service}
 */
export function checked(service) {
  const methods = Object.entries(service).map(([name, method]) => {
    if (name === "Leave") return [name, method]; // its response decides nothing

    const type = `${name}Response`;
    /** @type {(response: unknown) => Buffer} */
    const responseSerialize = (response) => {
      try {
        checkMessage(response, type, type);
      } catch (error) {
        // gRPC only fails the call, and tells nobody why.
        console.error(`@skein-mesh/server: the call ${name} fails: ${/** @type {Error} */ (error).message}`);
        throw error;
      }
      return method.responseSerialize(response);
    };
    return [name, { ...method, responseSerialize }];
  });
  return Object.fromEntries(methods);
}

/**
 * fieldsOf returns the fields of a message, or undefined for a scalar type.
 * @param {string} type as a field of the handlers' package names it
 * @returns {Record<string, Field> | undefined}
 */
function fieldsOf(type) {
  const fullName = type.includes(".") ? type : `${PACKAGE}.${type}`;
  let found = /** @type {Type | undefined} */ (/** @type {unknown} */ (descriptors));
  for (const name of fullName.split(".")) found = found?.nested?.[name];
  return found?.fields;
}

/**
 * @param {unknown} message
 * @param {string} type
 * @param {string} path names the message in an error
 * @returns {void}
 */
function checkMessage(message, type, path) {
  if (!isPlain(message)) throw new TypeError(`${path} must be a plain object, got ${describe(message)}`);

  const fields = fieldsOf(type) ?? {};
  for (const [name, value] of Object.entries(message)) {
    if (!Object.hasOwn(fields, name)) {
      throw new TypeError(`${path} has no field ${name}; its fields are: ${Object.keys(fields).join(", ") || "none"}`);
    }
    if (value !== undefined && value !== null) checkField(value, fields[name], `${path}.${name}`);
  }
}

/**
 * @param {unknown} value
 * @param {Field} field
 * @param {string} path
 * @returns {void}
 */
function checkField(value, { type, rule }, path) {
  if (rule === "repeated") {
    if (!Array.isArray(value)) throw new TypeError(`${path} must be an array, got ${describe(value)}`);
    for (const [i, item] of value.entries()) checkField(item, { type }, `${path}[${i}]`);
    return;
  }

  if (fieldsOf(type)) {
    checkMessage(value, type, path);
    return;
  }

  const { wanted, accepts } = scalars[type] ?? number;
  if (!accepts(value)) throw new TypeError(`${path} must be ${wanted}, got ${describe(value)}`);
}

/**
 * isPlain also accepts the objects of another realm, such as the sandbox of a test runner.
 * @param {unknown} value
 * @returns {value is Record<string, unknown>}
 */
function isPlain(value) {
  if (typeof value !== "object" || value === null) return false;
  const prototype = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/**
 * describe names the kind of a value, but not its content, which may be private.
 * @param {unknown} value
 * @returns {string}
 */
function describe(value) {
  if (value === undefined || value === null || typeof value === "boolean") return String(value);
  if (typeof value !== "object") return `a ${typeof value}`;
  if (value instanceof Promise) return "a promise; await it";
  if (value instanceof Error) return "an Error; pass it to the callback as the first argument";
  return `an instance of ${value.constructor?.name}`;
}
