// The tracker of docs/live-tables.md, which extends the guide. Its screens have a join, a filter, a limit, two counts
// and the details of a task. This file runs it, and knows what they must show; tracker-steps.mjs changes its data.

import { users } from "./actions.mjs";
import { Guide } from "./guide.mjs";
import { Postgres, readerRights } from "./postgres.mjs";
import { surprises, writeToAll, writes } from "./tracker-steps.mjs";

/** @import { Database } from "./postgres.mjs" */

export const limit = 10;

/** Each project has more open tasks than the limit. No screen shows created_at, so a migration may drop it. */
const moreData = `
ALTER TABLE tasks ADD created_at timestamptz DEFAULT now();
INSERT INTO users VALUES ('cy', 'Cy');
INSERT INTO members SELECT projects.id, users.id FROM projects, users ON CONFLICT DO NOTHING;
INSERT INTO tasks (project_id, assignee_id, title)
SELECT 1 + n % 2, (ARRAY['${users.join("', '")}'])[1 + n % 3], 'task ' || n FROM generate_series(1, ${3 * limit}) AS n;
GRANT USAGE ON SCHEMA skein TO reader;
GRANT ${readerRights} TO reader;
GRANT ALL ON ALL TABLES IN SCHEMA public TO app;
GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO app;
`;

/**
 * The manual connects for each statement, which would be a quarter of the judge's CPU time, so it gets a pool. The
 * second select stands for the deployment that accompanies a renamed column.
 */
const moreRoutes = `
idle, connect_anew = [], psycopg2.connect

class Pooled(psycopg2.extensions.connection):
    def close(self):
        if self.closed or len(idle) >= 6:
            return super().close()
        self.rollback()
        idle.append(self)

def connect(url):
    try:
        return idle.pop()
    except IndexError:
        return connect_anew(url, connection_factory=Pooled)

psycopg2.connect = connect
select_of_the_manual = select

def select(sql, *values):
    try:
        return select_of_the_manual(sql, *values)
    except psycopg2.errors.UndefinedColumn:
        return select_of_the_manual(sql.replace("assignee_id", "owner_id"), *values)

@app.post("/judge/announce")
def judge_announce():
    with contextlib.closing(psycopg2.connect(os.environ["DATABASE_URL"])) as db, db:
        db.cursor().execute("SET LOCAL session_replication_role = %s", [ROLE_OF_ANNOUNCED_WRITES])
        db.cursor().execute("UPDATE projects SET name = %s WHERE id = 1", [request.json["text"]])
    if request.json["crash"]:
        os._exit(1)
    announce("project:1")
    return {}
`;

export class Tracker extends Guide {
  /** @type {Map<typeof Tracker, Postgres>} */
  static #servers = new Map();

  /** @type {() => Promise<() => Promise<void>>} starts PostgreSQL, and returns the function that stops it */
  static async setUp() {
    const server = new Postgres();
    Tracker.#servers.set(this, server);
    await server.start(new this().code().sql).catch(async (error) => {
      await server.stop();
      throw error;
    });
    return () => server.stop();
  }

  writes = Object.keys(writes);
  surprises = Object.keys(surprises);
  loadsWhileHidden = false;
  loadsWithoutConnection = true;
  remove = undefined; // that command is for the guide's rooms
  /** @type {Database | undefined} */
  db;

  /** @type {() => {sql: string, yaml: string, claim: string, python: string, js: string}} */
  code() {
    const [[sql], [yaml], [claim, routes, announce], [js]] =
      ["sql", "yaml", "python", "js"].map((language) => new Guide().blocks(language, "live-tables"));
    const [semaphore] = new Guide().blocks("python", "query-recipes");
    const limited = routes.replace(/^@app\.get.*\n/gm, "$&@limited()\n").replace("@app.get", `${semaphore}\n$&`);
    // A replica's session fires no triggers, so the app's announcement is the only one, as with another database.
    const python = `${limited}\n${announce}\nROLE_OF_ANNOUNCED_WRITES = "replica"\n${moreRoutes}`;
    return { sql: sql + moreData, yaml: yaml.replace("namespaces:\n", ""), claim, python, js };
  }

  /** @type {Guide["prepare"]} */
  async prepare(world) {
    const [guide, { yaml, claim, python, js }] = [await super.prepare(world), this.code()];
    this.db = await Tracker.#servers.get(this.constructor).copy(`seed${world.random.seed}`, world.backend.gates);
    this.files["/chat.js"] += js;
    const withClaim = guide.python.replace('    return {"token"', `${claim}$&`);
    return {
      rules: guide.rules + yaml,
      python: `${withClaim}\nos.environ["DATABASE_URL"] = "${this.db.url}"\n${python}`,
      flags: ["--database", this.db.readerURL],
    };
  }

  async stop() {
    await this.db?.stop();
  }

  /** @type {Guide["step"]} */
  step(name, world, tab, choice) {
    return (writes[name] ?? surprises[name])(world, choice);
  }

  /** @type {Guide["writeToAll"]} */
  writeToAll(world) {
    return writeToAll(world);
  }

  /** @type {Guide["loads"]} */
  loads() {
    return ["/projects/1", "/projects/1/tasks/1", "/my-tasks"];
  }

  /** @type {Guide["view"]} */
  view = () => {
    const [lines, stale, lists] = [[], {}, document.querySelectorAll("ol")];
    for (const [i, screen] of ["project", "detail", "count"].entries()) {
      const texts = [...(lists[i]?.children ?? [])].map((item) => item.textContent);
      if (texts.length === 0 || texts.at(-1).startsWith("(")) stale[screen] = texts.pop() ?? "empty";
      lines.push(...texts.map((text) => `${screen}: ${text}`));
    }
    return { lines, stale, isComplete: Object.keys(stale).length === 0 };
  };

  /** @type {Guide["rows"]} It shares no SQL with the routes. */
  async rows(world, user) {
    const all = await this.db.snapshot(["users", "projects", "members", "tasks"]);
    const tasks = all.tasks.map((task) => ({ assignee_id: task.owner_id, ...task })).sort((a, b) => b.id - a.id);
    const nameIn = (rows, id) => rows.find((row) => row.id === id)?.name;
    const isMember = (project) => all.members.some((row) => row.project_id === project && row.user_id === user);
    const describe = ({ title, done, assignee_id: id }) => {
      return `${title}: ${done ? "done" : "open"}, ${nameIn(all.users, id) ?? "unassigned"}`;
    };
    const own = tasks.filter((task) => !task.done && task.assignee_id === user && isMember(task.project_id));
    const count = `count: My tasks: ${own.length}`;
    if (!isMember(1)) return ["project: no access", "detail: no access", count];
    const open = tasks.filter((task) => !task.done && task.project_id === 1);
    const task = tasks.find((task) => task.id === 1 && task.project_id === 1);
    return [
      `project: ${nameIn(all.projects, 1)}: ${open.length} open`,
      ...open.slice(0, limit).map((task) => `project: ${describe(task)}`),
      `detail: ${task ? describe(task) : "This task is gone"}`,
      count,
    ];
  }
}
