// A client that the app has closed stays closed, whatever its Socket of phoenix.js does when the tab is shown again.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Site, browser } from "../../../clients/js/src/testing/scripted-query.mjs";

const packages = ["phoenix-1.7.14", "phoenix-1.8.3", "phoenix-1.8.12", "phoenix-1.8.16", "phoenix"];
let imports = 0;

/** open returns a connected page. phoenix.js finds its window when it is loaded, so each page has its own copy. */
async function open(t, name) {
  const tab = browser(t);
  Object.assign(globalThis, { document: window.document });
  t.after(() => delete globalThis.document);
  const { Socket } = await import(`${import.meta.resolve(name)}?${imports++}`);

  const page = {};
  const site = new Site(t, {
    Socket: function (...args) {
      return (page.socket = new Socket(...args));
    },
  });
  site.client.join("project:1");
  await site.pass(1000);
  assert.equal(site.client.state, "open");

  function fire(type) {
    window.event = { type };
    tab.fire(type);
    delete window.event;
  }
  // In a browser, this event of the document bubbles to the window.
  const hide = () => (tab.hide(), fire("visibilitychange"));
  const show = () => (tab.show(), fire("visibilitychange"));
  return Object.assign(page, { site, fire, hide, show });
}

const absences = {
  "another tab": [({ hide }) => hide(), ({ show }) => show()],
  "another page": [({ hide, fire }) => (hide(), fire("pagehide")), ({ show, fire }) => (show(), fire("pageshow"))],
};

for (const name of packages) {
  for (const [absence, [leave, comeBack]] of Object.entries(absences)) {
    for (const end of ["close", "disconnect"]) {
      for (const moment of ["before", "during"]) {
        test(`${name}: ${end} lasts, if it is called ${moment} a visit to ${absence}`, async (t) => {
          const page = await open(t, name);
          const { site } = page;
          if (moment === "before") site.client[end]();
          leave(page);
          if (moment === "during") site.client[end]();
          comeBack(page);
          await site.pass(15_000, 1000);
          assert.deepEqual([site.client.state, site.conn, site.errors], ["closed", null, []]);
        });
      }
    }

    test(`${name}: a client that was not closed is open after a visit to ${absence}`, async (t) => {
      const page = await open(t, name);
      leave(page);
      page.site.drop();
      comeBack(page);
      await page.site.pass(15_000, 1000);
      assert.deepEqual([page.site.client.state, page.site.joined.size], ["open", 1]);
    });
  }

  test(`${name}: teardown calls back on a closed client`, async (t) => {
    const { site, socket } = await open(t, name);
    const callback = t.mock.fn();
    site.client.disconnect();
    socket.teardown(callback);
    assert.deepEqual([callback.mock.callCount(), site.client.state], [1, "closed"]);
  });

  test(`${name}: the app can still connect its Socket after a disconnect`, async (t) => {
    const { site, socket, hide, show } = await open(t, name);
    site.client.disconnect();
    hide();
    show();
    socket.connect();
    await site.pass(1000);
    assert.deepEqual([site.client.state, site.joined.size], ["open", 1]);
  });
}
