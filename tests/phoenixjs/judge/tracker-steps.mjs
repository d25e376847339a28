// What happens to the tracker's database. A message follows each of the writes; the surprises promise none in time.

import { users } from "./actions.mjs";
import { despiteDeadlocks, readerRights } from "./postgres.mjs";

/**
 * @import { World } from "./world.mjs"
 * @typedef {(world: World, choice: number) => unknown} Step choice is random, from 0 to below 1
 */

/** The task of the detail screen or one of the latest, for a random number in $1. */
const someTask = "(SELECT id FROM tasks ORDER BY id = 1 DESC, id DESC OFFSET floor($1::float ^ 2 * 12) LIMIT 1)";
const [renamed, excluded] = ["a column of a topic has another name", "users lack the first project"];
/** @type {<T>(items: T[], choice: number) => T} is independent of the task that the choice selects */
const oneOf = (items, choice) => items[Math.floor(choice * 1000) % items.length];

/** @type {(world: World, sql: string, ...values: unknown[]) => void} starts a write with the app's role */
function write(world, sql, ...values) {
  const text = world.faults.has(renamed) ? sql.replaceAll("assignee_id", "owner_id") : sql;
  world.note(`${text.replace(/\s+/g, " ").slice(0, 60)}: ${values.join(", ")}`);
  const result = despiteDeadlocks(() => world.app.db.app.query(text, values));
  world.writes.push(result.catch((error) => world.report("a write fails", undefined, error.message)));
}

/** @type {(world: World, sql: string) => Promise<void>} runs after the earlier writes, as the tables' owner */
export async function migrate(world, sql) {
  await world.finishWrites();
  world.note(sql.replace(/\s+/g, " ").slice(0, 100));
  const result = despiteDeadlocks(() => world.app.db.owner.query(sql));
  await result.catch((error) => world.report("a migration fails", undefined, error.message));
}

/** @type {(world: World) => Promise<void>} brings back the projects and their members */
async function admitAll(world) {
  await world.finishWrites();
  write(world, `INSERT INTO projects VALUES (1, 'Website'), (2, 'Shop') ON CONFLICT DO NOTHING;
    INSERT INTO members SELECT projects.id, users.id FROM projects, users ON CONFLICT DO NOTHING`);
  await world.finishWrites();
}

/** @type {(world: World) => Promise<void>} changes every screen */
export async function writeToAll(world) {
  if (!world.faults.has(excluded)) await admitAll(world);
  await world.finishWrites();
  const text = world.ledger.text();
  write(world, `INSERT INTO tasks (id, project_id, title) SELECT 1, id, $1 FROM projects WHERE id = 1
    ON CONFLICT (id) DO UPDATE SET title = $1, project_id = 1`, text);
  write(world, `INSERT INTO tasks (project_id, assignee_id, title)
    SELECT projects.id, users.id, $1 FROM projects, users`, text);
  await world.finishWrites();
}

/** @type {(world: World, choice: number, count: number) => void} */
function insert(world, choice, count) {
  const sql = `INSERT INTO tasks (project_id, assignee_id, title) SELECT id, $2, $3::text || ' ' || n
    FROM projects, generate_series(1, $4::int) AS n WHERE id = $1 FOR KEY SHARE OF projects`;
  write(world, sql, oneOf([1, 1, 1, 2], choice), oneOf(users, choice), world.ledger.text(), count);
}

/** @type {(world: World, choice: number, change: string, ...values: unknown[]) => void} */
function update(world, choice, change, ...values) {
  write(world, `UPDATE tasks SET ${change} WHERE id = ${someTask}`, choice, ...values);
}

/** @type {Record<string, Step>} */
export const writes = {
  insert: (world, choice) => insert(world, choice, 1),
  importTasks: (world, choice) => insert(world, choice, Math.ceil(choice ** 3 * 150)),
  edit: (world, choice) => update(world, choice, "title = $2", world.ledger.text()),
  finish: (world, choice) => update(world, choice, "done = NOT done"),
  assign: (world, choice) => update(world, choice, "assignee_id = $2", oneOf([...users, null], choice)),
  move(world, choice) {
    const other = "SELECT id FROM projects WHERE id <> tasks.project_id FOR KEY SHARE";
    update(world, choice, `project_id = coalesce((${other}), project_id)`);
  },
  delete: (world, choice) => write(world, `DELETE FROM tasks WHERE id = ${someTask}`, choice),
  deleteLatest(world) { // older tasks must move up
    write(world, "DELETE FROM tasks WHERE id IN (SELECT id FROM tasks WHERE project_id = 1 ORDER BY id DESC LIMIT 10)");
  },
  renameUser(world, choice) {
    write(world, "UPDATE users SET name = $2 WHERE id = $1", oneOf(users, choice), world.ledger.text());
  },
  renameProject: (world) => write(world, "UPDATE projects SET name = $1", world.ledger.text()),
  removeMember(world, choice) {
    write(world, "DELETE FROM members WHERE project_id = 2 AND user_id = $1", oneOf(users, choice));
  },
  cascade: (world) => write(world, "DELETE FROM projects WHERE id = 2"),
  announce(world) {
    const text = world.ledger.text();
    world.note(`the app commits and announces ${text}`);
    world.writes.push(world.app.call(world, "announce", { text, crash: false }));
  },
};

/** @type {Record<string, Step>} */
export const surprises = {
  async cutReader(world) {
    world.fault("the reader cannot connect", () => world.app.db.cutReader());
    await writeToAll(world);
  },
  async stallReader(world) {
    world.fault("publishes wait", () => world.backend.delayPublishes(world.random.fork()));
    await writeToAll(world);
  },
  async revokeReader(world) {
    await migrate(world, `REVOKE ${readerRights} FROM reader`);
    world.fault("the reader has no rights", () => () => migrate(world, `GRANT ${readerRights} TO reader`));
    await writeToAll(world);
  },
  crash: (world) => world.app.crashIn(world, "announce", { text: world.ledger.text(), crash: true }),
  async restore(world) {
    await world.heal(renamed);
    await world.finishWrites();
    world.unannounced("the database is restored from a backup");
    await world.app.db.restore();
  },
  async replicate(world) {
    world.unannounced("a write fires no triggers");
    const change = `UPDATE tasks SET title = '${world.ledger.text()}' || id, done = id % 3 = 0`;
    await migrate(world, `SET LOCAL session_replication_role = replica; ${change}`);
  },
  async convertColumn(world) {
    world.unannounced("a migration converts the values of a column");
    await migrate(world, "ALTER TABLE tasks ALTER title TYPE varchar(500) USING '*' || title");
  },
  async dropColumn(world) {
    await migrate(world, "ALTER TABLE tasks DROP created_at CASCADE, ADD created_at timestamptz DEFAULT now()");
    await writeToAll(world);
  },
  async renameColumn(world) {
    if (world.faults.has(renamed)) return;
    world.unannounced("a migration renames a column, and leaves the trigger as it is");
    await migrate(world, "ALTER TABLE tasks RENAME assignee_id TO owner_id");
    world.fault(renamed, () => () => migrate(world, "ALTER TABLE tasks RENAME owner_id TO assignee_id"));
    await writeToAll(world);
  },
  /** The routes then reject the user, so a screen must be stale until the user is a member again. */
  async exclude(world, choice) {
    world.fault(excluded, () => () => admitAll(world));
    if (choice < 0.5) write(world, "DELETE FROM projects WHERE id = 1");
    else write(world, "DELETE FROM members WHERE user_id = $1", oneOf(users, choice));
  },
};
