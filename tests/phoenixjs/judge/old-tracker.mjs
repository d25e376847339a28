// The tracker with the trigger, the guide and the client of 0.10.0, whose faults show that the judge finds them.
// Each list has its own copy of that recipe. It needs the history of git.

import { execFileSync } from "node:child_process";
import { migrate } from "./tracker-steps.mjs";
import { Tracker, limit } from "./tracker.mjs";

/** @import { Guide } from "./guide.mjs" */

const fields = `'title', title, 'done', done, 'project', project_id,
  'assignee', (SELECT name FROM users WHERE id = assignee_id),`;
const isMember = "(project_id, assignee_id) IN (SELECT project_id, user_id FROM members)";

/** Each row has the name of a list, its table, the column of its topic, its fields and its filter. */
const lists = [
  ["name", "projects", "id", "'name', name,", "true"],
  ["open", "tasks", "project_id", fields, "NOT done"],
  ["task", "tasks", "id", fields, "true"],
  ["own", "tasks", "assignee_id", "", `NOT done AND ${isMember}`],
];

const routes = `
ROLE_OF_ANNOUNCED_WRITES = "origin"

def announce(topic):
    pass  # the trigger does

@app.get("/items/<name>/<owner>")
@app.get("/items/<name>/<owner>/<int:limit>")
def items(name, owner, limit=None):
    current_user() if name == "own" else own_project(1)
    sql = f"SELECT item FROM skein.{name}_items WHERE owner::text = %s ORDER BY id DESC LIMIT %s"
    return [row["item"] for row in select(sql, owner, limit)]
`;

/** @type {(client: any, user: string, limit: number) => void} runs in the page */
function screens(client, user, limit) {
  const list = (name, id, end = "") => {
    return client.list(`${name}:${id}`, { event: name, load: `/items/${name}/${id}${end}` });
  };
  const describe = ({ title, done, assignee }) => `${title}: ${done ? "done" : "open"}, ${assignee ?? "unassigned"}`;
  function show(lists, toLines) {
    const view = document.body.appendChild(document.createElement("ol"));
    const render = () => {
      const lines = toLines(...lists.map(({ items }) => items));
      if (lists.some(({ status }) => status !== "current")) lines.push("(stale)");
      view.replaceChildren(...lines.map((textContent) => Object.assign(document.createElement("li"), { textContent })));
    };
    for (const list of lists) list.onChange(render);
  }
  show([list("name", 1), list("open", 1), list("open", 1, `/${limit}`)], ([project], open, newest) => {
    return [`${project?.name}: ${open.length} open`, ...newest.slice(-limit).reverse().map(describe)];
  });
  show([list("task", 1)], ([task]) => [task?.project === 1 ? describe(task) : "This task is gone"]);
  show([list("own", user)], (own) => [`My tasks: ${own.length}`]);
}

export class OldTracker extends Tracker {
  loadsWhileHidden = true;
  loadsWithoutConnection = false;
  #recipe = lists.map((list) => this.#adapt(...list)).join("\n");

  /** @type {Guide["read"]} */
  read(file) {
    return execFileSync("git", ["show", `77ca150c:${file}`], { cwd: import.meta.dirname, encoding: "utf8" });
  }

  /** @type {(name: string, table: string, column: string, fields: string, filter: string) => string} */
  #adapt(name, table, column, fields, filter) {
    const recipe = this.blocks("sql", "live-tables")[0].replace(/^CREATE TABLE.*?;/s, "")
      .replace("SELECT id, owner,", `SELECT id, ${column} AS owner,`)
      .replace("'title', title,", fields)
      .replace("FROM todos;", `FROM todos WHERE ${filter};`)
      .replace("OLD.owner", `OLD.${column} AS owner`).replace("NEW.owner", `NEW.${column}`)
      .replaceAll("'todos:'", `'${name}:'`).replaceAll("todos", table).replaceAll("todo", name)
      .replaceAll("TRIGGER live", `TRIGGER ${name}`);
    return table === "tasks" ? recipe : recipe.replace("created_at)", "now())");
  }

  /** @type {Tracker["code"]} Only the tables and the helpers of the routes are today's. */
  code() {
    const { sql, python } = super.code();
    const namespace = ([name]) => `  - {topics: "${name}:*", join: token, push: deny, history: {size: 100, ttl: 1h}}\n`;
    return {
      sql: sql.replace(/CREATE TRIGGER.*?;/gs, "") + this.#recipe,
      yaml: lists.map(namespace).join(""),
      claim: "",
      python: python + routes,
      js: `;(${screens})(client, user, ${limit})`,
    };
  }

  /** @type {Guide["loads"]} */
  loads(user) {
    return ["name/1", "open/1", `open/1/${limit}`, "task/1", `own/${user}`].map((path) => `/items/${path}`);
  }

  /** @type {Guide["step"]} Dropped views are rebuilt, so that the run can find further faults. */
  async step(name, world, tab, choice) {
    await super.step(name, world, tab, choice);
    if (name !== "dropColumn") return;
    const views = this.#recipe.match(/CREATE VIEW.*?;/gs).join("").replaceAll("VIEW", "OR REPLACE VIEW");
    await world.heal("a column of a topic has another name");
    await migrate(world, views);
  }
}
