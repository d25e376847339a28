// The bundler must refuse sources that work as modules, but not in one scope.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

for (const [name, source, error] of [
  ["a renamed import", 'import { one as two } from "./one.js";\n', /src\/index.js: .* cannot use "as"/],
  ["a name of another module", 'import { one } from "./one.js";\nconst own = one;\n', /'own' has already been/],
]) {
  test(`the bundler refuses ${name}`, (t) => {
    const cwd = mkdtempSync(join(tmpdir(), "skein-bundle-"));
    t.after(() => rmSync(cwd, { recursive: true }));
    mkdirSync(join(cwd, "src"));
    copyFileSync(new URL("../bundle.js", import.meta.url), join(cwd, "bundle.mjs"));
    writeFileSync(join(cwd, "src/one.js"), "const own = 1;\nexport const one = own;\n");
    writeFileSync(join(cwd, "src/index.js"), source);
    assert.match(spawnSync(process.execPath, ["bundle.mjs"], { cwd, encoding: "utf8" }).stderr, error);
    assert.equal(existsSync(join(cwd, "index.js")), false);
  });
}
