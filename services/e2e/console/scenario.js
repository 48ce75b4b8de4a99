// What the tests in Chromium share.
const assert = require("node:assert/strict");
const axe = require("axe-core");
const { test, before, after } = require("node:test");
const { launch } = require("./chromium.js");

let browser;
before(async () => (browser = await launch()));
after(() => browser.close());

// scenario fails on any script error or violation of the content security policy.
function scenario(name, steps, options) {
  test(name, async (t) => {
    const page = await browser.newPage({ baseURL: process.env.CONSOLE, ignoreHTTPSErrors: true, ...options });
    t.after(() => page.close());
    page.setDefaultTimeout(60_000);
    const errors = [];
    page.on("pageerror", (error) => errors.push(error.stack));
    page.on("console", (message) => /Content.Security.Policy/.test(message.text()) && errors.push(message.text()));
    await steps(page);
    assert.deepEqual(errors, []);
  });
}

const shows = (page, text) => page.getByText(text).filter({ visible: true }).first().waitFor();
const click = (page, name) => page.getByRole("link", { name, exact: true }).or(page.getByRole("button", { name, exact: true })).click();

async function signIn(page, path, user = "alice", password = "alice-secret") {
  await page.goto(path);
  await page.locator("[name=user]:focus").waitFor();
  await page.keyboard.type(user);
  await page.keyboard.press("Tab");
  await page.keyboard.type(password + "\n");
  await page.waitForURL(path);
}

// inspect checks the page as it is now, in both themes.
async function inspect(page, name) {
  await page.waitForLoadState();
  await page.evaluate(axe.source);
  for (const colorScheme of ["light", "dark"]) {
    await page.emulateMedia({ colorScheme });
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${colorScheme}.png` });
    const found = await page.evaluate(async () => (await axe.run({ preload: false, resultTypes: ["violations"] })).violations);
    assert.deepEqual(found.map((v) => `${name}, ${colorScheme}: ${v.id}: ${v.nodes[0].html}`), []);
  }
}

module.exports = { inspect, scenario, shows, click, signIn };
