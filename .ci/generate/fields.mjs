// Writes the reference pages of fields from the OpenAPI documents. With --check, it changes nothing,
// and fails if a page is out of date. It always fails if a field has no description.

import { readFileSync, writeFileSync } from "node:fs";
import process from "node:process";
import { fileURLToPath, URL } from "node:url";

/**
 * @typedef {object} Schema
 * @property {string} [$ref]
 * @property {Schema[]} [allOf] one reference, because a reference itself cannot have a description
 * @property {string} [type]
 * @property {string} [format]
 * @property {string} [description]
 * @property {Record<string, Schema>} [properties]
 * @property {Schema} [additionalProperties]
 * @property {Schema} [items]
 * @property {string[]} [required]
 * @property {Schema[]} [oneOf] alternatives of required fields
 * @property {number} [maxItems]
 * @property {number} [maxLength]
 * @property {number} [maximum]
 * @property {number} [default]
 *
 * @typedef {{name: string, in: string, required?: boolean, description: string, schema: Schema}} Parameter
 * @typedef {{description?: string, content?: Record<string, {schema: Schema}>}} Body
 * @typedef {{summary: string, parameters?: Parameter[], requestBody?: Body, responses: Record<string, Body>}} Operation
 * @typedef {{schemas: Record<string, Schema>, parameters?: Record<string, Parameter>}} Components
 * @typedef {{paths: Record<string, Record<string, Operation>>, components: Components}} Description
 */

/** @type {(schema: Schema) => string | undefined} */
const nameOf = (schema) => (schema.allOf?.[0] ?? schema).$ref?.split("/").pop();

/** @type {(body?: Body) => Schema | undefined} */
const schemaOf = (body) => Object.values(body?.content ?? {})[0]?.schema;

/** @type {(text: string) => string} */
const escape = (text) => text.replace(/(`[^`]*`)|[*<]/g, (all, code) => code ?? `\\${all}`).replaceAll("|", "\\|");

/** @type {(titles: string[], rows: string[][]) => string} */
const table = (titles, rows) => [titles, titles.map(() => "---"), ...rows].map((row) => `| ${row.join(" | ")} |`).join("\n");

/** @type {Record<string, string>} */
const formats = { byte: "string (base64)", "date-time": "string (RFC 3339)" };

/**
 * limits returns the sentences about the limits and the default of a field.
 * @param {Schema} schema
 * @returns {string[]}
 */
function limits({ maxItems, maxLength, maximum, default: value }) {
  return [
    maxItems && `It has at most ${maxItems.toLocaleString("en-US")} items.`,
    maxLength && `Its length is at most ${maxLength}.`,
    maximum && `The maximum is ${maximum.toLocaleString("en-US")}.`,
    value && `The default is ${value}.`,
  ].filter((sentence) => typeof sentence === "string");
}

/** Page has a section for each route, and then one for each type that they link to. */
class Page {
  /** @type {Set<string>} */
  #linked = new Set();
  #description;

  /** @param {Description} description */
  constructor(description) {
    this.#description = description;
  }

  /** @returns {string[]} the paragraphs */
  paragraphs() {
    const { paths, components } = this.#description;
    const all = [];
    if (components.parameters) all.push("## Headers", ...this.#parameters(Object.values(components.parameters)));
    const [first] = Object.values(paths).flatMap((operations) => Object.values(operations));
    const usual = this.#statuses(first);
    all.push("## Statuses", "A response has these statuses, unless its route lists others.", usual);
    for (const [path, operations] of Object.entries(paths)) {
      for (const [method, operation] of Object.entries(operations)) all.push(`## ${method.toUpperCase()} ${path}`, ...this.#route(operation, usual));
    }
    all.push("## Types");
    for (const name of this.#linked) all.push(`### ${name}`, ...this.#object(components.schemas[name])); // also visits the types that this adds
    return all;
  }

  /** @type {(operation: Operation) => string} */
  #statuses({ responses }) {
    return table(["Status", "Meaning"], Object.entries(responses).map(([status, body]) => {
      const schema = status === "200" ? undefined : schemaOf(body);
      return [status === "default" ? "any other" : status, escape(body.description ?? "") + (schema ? ` The body is ${/^[AEIOU]/.test(nameOf(schema) ?? "") ? "an" : "a"} ${this.#type(schema)}.` : "")];
    }));
  }

  /** @type {(operation: Operation, usual: string) => string[]} */
  #route(operation, usual) {
    const { summary, parameters = [], requestBody, responses } = operation;
    const query = parameters.filter((parameter) => parameter.in === "query");
    const [request, response] = [schemaOf(requestBody), schemaOf(responses[200])];
    const statuses = this.#statuses(operation);
    return [
      escape(summary),
      ...(query.length > 0 ? ["**Parameters of the URL**", ...this.#parameters(query)] : []),
      ...(request ? ["**Request**", ...this.#body(request)] : []),
      "**Response**", ...(statuses === usual ? [] : [statuses]), ...(response ? this.#body(response) : []),
    ];
  }

  /** @type {(parameters: Parameter[]) => string[]} */
  #parameters(parameters) {
    return this.#object({
      properties: Object.fromEntries(parameters.map(({ name, schema, description }) => [name, { ...schema, description }])),
      required: parameters.filter(({ required }) => required).map(({ name }) => name),
    });
  }

  /** @type {(reference: Schema) => string[]} */
  #body(reference) {
    const { schemas } = this.#description.components;
    const nested = JSON.stringify(schemas).includes(JSON.stringify(reference.$ref));
    return nested ? [`The body is a ${this.#type(reference)}.`] : this.#object(this.#resolve(reference));
  }

  /** @type {(schema: Schema) => string[]} */
  #object(schema) {
    const rows = this.#rows(schema, "");
    return [escape(schema.description ?? ""), rows.length > 0 ? table(["Field", "Type", "Required", "Meaning"], rows) : ""].filter(Boolean);
  }

  /** @type {(schema: Schema, prefix: string) => string[][]} */
  #rows({ properties = {}, required = [], oneOf = [] }, prefix) {
    return Object.entries(properties).flatMap(([name, field]) => {
      const meaning = field.description ?? this.#resolve(field).description;
      if (!meaning) throw new Error(`the field ${prefix}${name} has no description: add one to its OpenAPI document`);
      const otherwise = oneOf.some((choice) => choice.required?.includes(name)) ? "one of these" : "no";
      const row = [`\`${prefix}${name}\``, this.#type(field), required.includes(name) ? "yes" : otherwise, escape([meaning, ...limits(field)].join(" "))];
      return [row, ...this.#rows(field, `${prefix}${name}.`)];
    });
  }

  /** @type {(schema: Schema) => string} */
  #type(schema) {
    const name = nameOf(schema);
    if (name) {
      this.#linked.add(name);
      return `[${name}](#${name.toLowerCase()})`;
    }
    if (schema.items) return `list of ${this.#type(schema.items)}`;
    if (schema.additionalProperties) return `object with ${this.#type(schema.additionalProperties)} values`;
    return formats[schema.format ?? ""] ?? schema.type ?? "any JSON";
  }

  /** @type {(schema: Schema) => Schema} */
  #resolve(schema) {
    return this.#description.components.schemas[nameOf(schema) ?? ""] ?? schema;
  }
}

/** @type {(file: string, source: string, title: string, introduction: string) => void} */
function write(file, source, title, introduction) {
  const paragraphs = new Page(JSON.parse(readFileSync(source, "utf8"))).paragraphs();
  const text = `${[`# ${title}`, `<!-- Generated by \`make gen\` from ${source}. Do not edit. -->`, introduction, ...paragraphs].join("\n\n")}\n`;
  if (!process.argv.includes("--check")) writeFileSync(file, text);
  else if (readFileSync(file, "utf8") !== text) throw new Error(`docs/reference/${file} is out of date: run make gen and commit the result`);
}

process.chdir(fileURLToPath(new URL("../../docs/reference/", import.meta.url)));
write("handler-fields.md", "../handlers.openapi.json", "Fields of handlers",
  `Routers send these requests to a backend whose handler is a URL. They append each path to that URL. [Handlers](../handlers.md) has examples, and explains the other statuses.
To generate a server, use the [OpenAPI description](../handlers.openapi.json).

A request has all its fields, even empty ones, except that \`binary\` replaces the field that it names, and that an event has either \`user\` or \`topic\`. A response can omit every field that is not required.`);
write("api-fields.md", "../../services/router/httpapi/openapi.json", "Fields of the HTTP API",
  `Backends send these requests to the \`http\` address of any router. [Backends](../backends.md) has examples.
To generate a client, use the [OpenAPI description](../../services/router/httpapi/openapi.json).

If the routers have \`api_keys\`, send a key in the header \`Authorization: Bearer KEY\`. In a response, a field that is not required can be empty or missing.`);
