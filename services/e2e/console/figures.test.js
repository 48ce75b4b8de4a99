// TestBrowserFigures starts the cluster and runs this file.
const assert = require("node:assert/strict");
const { scenario, shows, inspect } = require("./scenario.js");

scenario("a page whose gateway hangs says that it is out of date, until an answer comes", async (page) => {
  await page.clock.install();
  await page.goto("/");
  const held = [];
  await page.route("/", (route) => held.push(route));
  await page.clock.runFor(22_000);
  await shows(page, /Not up to date\. The last update was at \d\d:\d\d:\d\d UTC/);
  await inspect(page, "stale");
  await page.unroute("/");
  await Promise.allSettled(held.map((route) => route.continue()));
  await page.clock.runFor(10_000);
  await page.locator("#stale").waitFor({ state: "hidden" });
});

scenario("a phone shows the main columns of Tiering and Mirrors", async (page) => {
  for (const [path, columns] of [["/tiering", ["Local", "Remote"]], ["/mirrors", ["Lag", "Behind"]]]) {
    await page.goto(path);
    for (const name of columns) {
      const box = await page.locator("thead th", { hasText: name }).boundingBox();
      assert.ok(box && box.x + box.width <= 390, `${path}: ${name} is at ${JSON.stringify(box)}, want it on the screen`);
    }
    await page.locator("table").scrollIntoViewIfNeeded();
    await inspect(page, `phone-${path.slice(1)}`);
  }
}, { viewport: { width: 390, height: 844 } });
