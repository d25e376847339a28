// Builds both trackers of docs/django-and-rails.md from its blocks and examples/tracker, and uses them in Chromium.
// tests/outbox runs this file. PYTHON selects another Django.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, chmodSync, mkdirSync, mkdtempSync, readFileSync, readdirSync } from "node:fs";
import { rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { after, before, test } from "node:test";
import { buildSync } from "esbuild";
import pg from "pg";
import { blocks } from "../lib/blocks.mjs";
import { Browser } from "../lib/browser.mjs";
import { addresses, binaries, host } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";
import { checkSessions } from "./session-checks.mjs";

const [[configure, generate, serve], [rules], [associations, railsRoutes]] =
  ["sh", "yaml", "ruby"].map((language) => blocks("docs/django-and-rails.md", language));
const [[djangoPage], [djangoTag], [railsPage], [railsTag], newLines] =
  ["python", "jinja", "ruby", "erb", "jsx"].map((language) => blocks("examples/tracker/README.md", language));
const root = path.join(import.meta.dirname, "../../..");
const example = (file) => readFileSync(path.join(root, "examples/tracker", file), "utf8");
const tracker = example("Tracker.jsx");
const folder = mkdtempSync(path.join(tmpdir(), "skein-trackers-"));
const browser = new Browser();
const env = { PATH: `${binaries}:${process.env.PATH}`, HOME: folder, PGHOST: folder, PGUSER: "app", LANG: "C.UTF-8" };

const sh = (commands) => execFileSync("bash", ["-ec", commands], { env, encoding: "utf8", stdio: "pipe" });
const edit = (file, from, to) => writeFileSync(file, readFileSync(file, "utf8").replace(from, to));

/** start runs a server, and returns the function that stops it. */
function start(command) {
  const child = spawn("bash", ["-c", `exec ${command}`], { env, stdio: ["ignore", "ignore", "inherit"] });
  const exited = once(child, "exit");
  return async () => {
    child.kill("SIGINT");
    await exited;
  };
}

/** page returns the HTML of an app that renders each component of the manual. */
function page(jsx = tracker) {
  const contents = `${jsx}
    import { createRoot } from "react-dom/client"
    createRoot(document.querySelector("main")).render(
      <><Project id={1} /><Task projectId={1} id={1} /><MyTasks userId={1} /></>)`;
  const { outputFiles } = buildSync({
    stdin: { contents, loader: "jsx", resolveDir: import.meta.dirname },
    alias: { "@skein-mesh/client": `${root}/clients/js`, "@skein-mesh/client/react": `${root}/clients/js/react.js` },
    nodePaths: [path.join(import.meta.dirname, "../node_modules")],
    jsx: "automatic", bundle: true, minify: true, write: false,
  });
  return `<!doctype html><main></main><script>${outputFiles[0].text}</script>`;
}

/** template returns the page of the section "Render the first data". Its script is a file, as in a real app. */
function template(tag) {
  const jsx = tracker.replace(/^export const client = .*/m, newLines[0]).replace(/const .* = useQuery.*/, newLines[1]);
  writeFileSync("tracker.js", page(jsx).match(/<script>(.*)<\/script>$/s)[1]);
  return `<!doctype html><meta charset="utf-8"><main></main>${tag}<script src="/tracker.js"></script>`;
}

// Each function creates an app with the additions of session-checks.mjs, and returns its command and its tables.

function django(address) {
  const interpreter = process.env.PYTHON ?? "/usr/bin/python3";
  const manage = `${interpreter} manage.py`;
  sh(`${interpreter} -m django startproject site_ .; ${manage} startapp tracker`);
  appendFileSync("site_/settings.py", `
INSTALLED_APPS.append("tracker")
MIDDLEWARE = ["tracker.middleware.Sessions" if "Session" in name else name for name in MIDDLEWARE] + ["site_.urls.hold"]
SESSION_SAVE_EVERY_REQUEST = True
ALLOWED_HOSTS = ["*"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "django"}}`);
  writeFileSync("site_/cookies.py", `from .settings import *
SESSION_ENGINE = "django.contrib.sessions.backends.signed_cookies"`);
  writeFileSync("tracker/middleware.py", example("django/middleware.py"));
  writeFileSync("tracker/models.py", example("django/models.py"));
  sh(`${manage} makemigrations tracker`);
  writeFileSync("tracker/migrations/0002_live.py", example("django/0002_live.py"));
  mkdirSync("tracker/templates");
  writeFileSync("tracker/templates/project.html", template(djangoTag));
  writeFileSync("site_/urls.py", `${example("django/urls.py")}
${djangoPage}
from django.contrib import auth
from django.http import HttpResponse
from django.views.decorators.csrf import csrf_exempt
from pathlib import Path
def hold(respond):
    def held(request):
        response = respond(request)
        if "hold" in request.GET:
            file = Path(request.GET["hold"])
            file.touch()
            while file.exists():
                time.sleep(0.02)
        return response
    return held
def login(request):
    settings.SESSION_COOKIE_AGE = int(request.GET["seconds"])
    auth.login(request, auth.get_user_model().objects.get(id=1))
    return HttpResponse(open("index.html").read())
urlpatterns += [
    path("login/ada", login),
    path("logout", csrf_exempt(lambda request: auth.logout(request) or HttpResponse())),
    path("page", lambda request: HttpResponse()),
    path("tracker.js", lambda request: HttpResponse(open("tracker.js").read(), content_type="text/javascript")),
]`);
  writeFileSync("tracker/tests.py", `
from django.db import connection
from django.test import TestCase
from tracker.models import Project
class Live(TestCase):
    def test_trigger(self):
        project = Project.objects.create(name="a")
        with connection.cursor() as rows:
            rows.execute("SELECT topic FROM skein.skein_outbox")
            self.assertEqual(rows.fetchall(), [(f"project:{project.id}",)])`);
  sh(`${manage} migrate; ${manage} migrate tracker 0001; ${manage} migrate; ${manage} test`);
  const run = (code) => execFileSync(interpreter, ["manage.py", "shell", "-c",
    `from tracker.models import *\n${code}`], { env });
  return {
    command: `${manage} runserver --noreload ${address}`,
    withCookieStore: (other) => `${manage} runserver --noreload --settings site_.cookies ${other}`,
    create: () => run(`ada = User.objects.create(username="ada")
Project.objects.create(name="Website").members.add(ada); Project.objects.create(name="Shop")`),
    addTask: () => run('Task.objects.create(project_id=1, assignee_id=1, title="Logo")'),
    tables: { tasks: "tracker_task", members: "tracker_project_members", users: "auth_user", name: "username" },
  };
}

function rails(address) {
  sh("mkdir -p bin config db app/models app/controllers app/views/pages");
  const [publicMethods, privateMethods] = example("rails/api_controller.rb").split(/^ *private$/m);
  writeFileSync("config/application.rb", `
require "rails"
require "active_record/railtie"
require "action_controller/railtie"
require "action_view/railtie"
require "jwt"
module Tracker
  class Application < Rails::Application
    config.load_defaults Rails::VERSION::STRING.to_f
    config.eager_load = false
    config.hosts.clear
    config.active_record.schema_format = :sql
    config.active_record.dump_schemas = :all
  end
end`);
  const files = {
    "bin/rails": `#!/usr/bin/ruby\nAPP_PATH = File.expand_path("config/application")\nrequire "rails/commands"`,
    "Rakefile": 'require_relative "config/application"\nRails.application.load_tasks',
    "config.ru": 'require_relative "config/environment"\nrun Rails.application',
    "config/environment.rb": 'require_relative "application"\nRails.application.initialize!',
    "config/database.yml": `development: {adapter: postgresql, database: rails, schema_search_path: public}
test: {adapter: postgresql, database: rails_test}`,
    "config/routes.rb": `Rails.application.routes.draw do\n${railsRoutes}
      get "login/ada", to: "application#login"
      post "logout", to: "application#logout"
      get "page", to: "application#page"
      get "tracker.js", to: "application#script"
      get "projects/:project_id", to: "pages#project"
    end`,
    "app/models/application_record.rb": "class ApplicationRecord < ActiveRecord::Base\nself.abstract_class = true\nend",
    "app/controllers/api_controller.rb": `${publicMethods}end`,
    "app/controllers/pages_controller.rb": railsPage,
    "app/views/pages/project.html.erb": template(railsTag),
    "app/controllers/application_controller.rb": `class ApplicationController < ActionController::Base
      skip_forgery_protection
      rescue_from(ActiveRecord::RecordNotFound) { head :not_found }
      before_action do
        reset_session if session[:user] && Time.now.to_f > session[:seen] + session[:seconds]
        session[:seen] = Time.now.to_f
        next unless params[:hold]
        File.write(params[:hold], "")
        sleep 0.02 while File.exist?(params[:hold])
      end
      def logout = reset_session
      def page = head(:ok)
      def script = send_file("tracker.js", type: "text/javascript")
      def current_user = User.find_by(id: session[:user])
      def login
        session[:user] = 1
        session[:seconds] = params[:seconds].to_i
        render html: File.read("index.html").html_safe
      end
      private
      ${privateMethods}`,
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(name, text, { mode: 0o755 });
  sh(`bin/rails generate model User name:text\n${generate}`);
  for (const [, line, model] of associations.matchAll(/(.*)# (\w+)/g)) {
    edit(`app/models/${model.toLowerCase()}.rb`, /^end/m, `${line}\nend`);
  }
  writeFileSync(`db/migrate/${readdirSync("db/migrate").sort().at(-1)}`, example("rails/live.rb"));
  sh("bin/rails db:migrate; bin/rails db:rollback; bin/rails db:migrate db:test:prepare");
  const topics = "ActiveRecord::Base.connection.select_values(%(SELECT topic FROM skein.skein_outbox))";
  assert.equal(sh(`bin/rails runner -e test 'Project.create!; puts ${topics}'`), "project:1\n");
  const [ip, port] = address.split(":");
  return {
    command: `bin/rails server -u webrick -b ${ip} -p ${port}`,
    create: () => sh(`bin/rails runner 'Member.create!(user: User.create!(name: "ada"),
      project: Project.create!(name: "Website")); Project.create!(name: "Shop")'`),
    addTask: () => sh(`bin/rails runner 'Task.create!(project_id: 1, assignee_id: 1, title: "Logo")'`),
    tables: { tasks: "tasks", members: "members", users: "users", name: "name" },
  };
}

let stopPostgres;
before(async () => {
  chmodSync(folder, 0o755);
  stopPostgres = start(`${root}/examples/workspace/postgres ${folder}`);
  const server = new pg.Pool({ host: folder, user: "postgres" });
  await eventually("PostgreSQL", () => server.query("SELECT 1").catch(() => false));
  await server.query("CREATE USER app CREATEDB");
  await server.end();
  await browser.start();
});

after(async () => {
  await browser.stop();
  await stopPostgres();
  rmSync(folder, { recursive: true });
});

for (const framework of [django, rails]) {
  test(`the tracker with ${framework.name} follows its database`, async (t) => {
    const { name } = framework;
    mkdirSync(path.join(folder, name));
    process.chdir(path.join(folder, name));
    sh(`createdb ${name}\n${configure}`);
    writeFileSync("skein.yaml", rules);
    writeFileSync("index.html", page());
    const [address, other, ...ports] = await addresses(7);
    const app = framework(address);
    app.create();
    t.after(start(app.command));
    const listeners = ["grpc", "http", "admin", "presence-grpc", "dashboard"].map((flag, i) => `--${flag} ${ports[i]}`);
    const skein = `${serve.trim().replace("localhost/app", `/${name}`)} --listen ${host}:4000 ${listeners.join(" ")}`;
    let stopSkein = start(skein);
    t.after(() => stopSkein());
    const guest = await eventually("the app", () => fetch(`http://${address}/api/token`).catch(() => false));
    assert.equal(guest.status, 401);

    const routes = ["/api/token", "/api/projects/1"];
    await checkSessions(t, `http://${address}`, routes, "/api/projects/2");
    if (app.withCookieStore) {
      t.after(start(app.withCookieStore(other)));
      await eventually("the second app", () => fetch(`http://${other}/page`).catch(() => false));
      await checkSessions(t, `http://${other}`, routes, "/api/projects/2");
    }

    const tab = await browser.page(`http://${address}/login/ada?seconds=3600`);
    // It waits for less than a minute, so that the refresh cannot hide a missing trigger.
    const shows = async (...lines) => {
      const shown = async () => (await tab.locator("main :is(h1, li, p, em)").allTextContents()).join("|");
      await eventually("the lines", async () => (await shown()) === lines.join("|"), 45_000)
        .catch(async () => assert.equal(await shown(), lines.join("|")));
    };
    const { tasks, members, users, name: column } = app.tables;
    const sql = (statement) => sh(`psql -v ON_ERROR_STOP=1 ${name} -c "${statement}"`);
    const empty = ["Website: 0 open", "This task is gone", "My tasks: 0"];
    await shows(...empty);
    app.addTask();
    await shows("Website: 1 open", "Logo: open, ada", "Logo: open, ada", "My tasks: 1");
    sql(`ALTER TABLE ${tasks} ALTER project_id TYPE int; UPDATE ${users} SET ${column} = 'Ada L.'`);
    await shows("Website: 1 open", "Logo: open, Ada L.", "Logo: open, Ada L.", "My tasks: 1");
    sql(`UPDATE ${tasks} SET project_id = 2`);
    await shows(...empty);
    await stopSkein();
    await shows(...empty.flatMap((line) => [line, "not connected"]));
    stopSkein = start(skein);
    await shows(...empty);
    sql(`UPDATE ${members} SET project_id = 2`);
    await shows("You have no such project", "You have no such project", "My tasks: 1");

    // The routes and the token wait, so only the template can have brought the project.
    const title = "</script><script>alert(1)</script><!-- é";
    sql(`UPDATE ${members} SET project_id = 1; UPDATE ${tasks} SET project_id = 1, title = '${title}'`);
    let release;
    let released;
    await tab.goto("about:blank");
    await tab.route("**/api/**", (route) => released.then(() => route.continue()));
    const showsRendered = async () => {
      released = new Promise((resolve) => (release = resolve));
      const response = await tab.goto(`http://${address}/projects/1`);
      assert.match(response.headers()["cache-control"], /no-store/);
      const shown = await tab.locator("main section").first().textContent();
      assert.equal(shown, `Website: 1 open${title}: open, Ada L. not connected`);
    };
    await showsRendered();
    sql(`UPDATE ${tasks} SET title = 'Logo'`);
    release();
    await shows("Website: 1 open", "Logo: open, Ada L.", "Logo: open, Ada L.", "My tasks: 1");

    await tab.goto("about:blank");
    sql(`UPDATE ${tasks} SET title = '${title}'`);
    await showsRendered();
    await tab.request.post(`http://${address}/logout`);
    release();
    await shows("logged out", "logged out", "logged out");
    assert.deepEqual(browser.complaints.filter((text) => /^(dialog|exception)/.test(text)), []);
    await tab.close();
  });
}
