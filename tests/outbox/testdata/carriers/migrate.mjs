// Runs migration.sql in the way that the first argument names.

import { readFileSync } from "node:fs";

const sql = readFileSync("migration.sql", "utf8");
const url = process.env.DATABASE_URL;
const named = { name: "a", text: "b", project_id: 1 };

async function knex(...bindings) {
  const { default: connect } = await import("knex");
  const db = connect({ client: "pg", connection: url });
  await db.transaction((transaction) => transaction.raw(sql, ...bindings));
  await db.destroy();
}

async function sequelize(options) {
  const { Sequelize } = await import("sequelize");
  const db = new Sequelize(url, { logging: false });
  await db.query(sql, options);
  await db.close();
}

const ways = {
  "knex": () => knex(),
  "knex-named": () => knex(named),
  "sequelize": () => sequelize({}),
  "sequelize-named": () => sequelize({ replacements: named }),
};
await ways[process.argv[2]]();
