// TestBrowserGateways starts three gateways, kills the third, and runs this file.
const assert = require("node:assert/strict");
const { hostname } = require("node:os");
const { scenario, inspect } = require("./scenario.js");

scenario("each gateway has its row, and those that run have their lines", async (page) => {
  const rowOf = (id) => page.locator("tbody tr", { hasText: `${hostname()}/${id}` });
  await page.goto("/gateways");
  await rowOf(2).filter({ hasText: /running.*MiB.*\d%/s }).waitFor();
  await rowOf(3).filter({ hasText: /(unreachable|fenced).*not reported/s }).waitFor();

  const memory = page.locator("section", { has: page.getByRole("heading", { name: "Memory" }) });
  await memory.locator("canvas").waitFor();
  await memory.locator(".legend b", { hasText: /\d MiB$/ }).nth(1).waitFor();
  // The page renews itself, and its plots grow.
  const withSeveralTimes = "xpath=//div[contains(substring-before(@data-series, ']'), ',')]";
  await page.locator(withSeveralTimes).first().waitFor();
  await inspect(page, "gateways");

  await page.getByLabel("Filter").fill(`${hostname()}/2`);
  await rowOf(1).waitFor({ state: "detached" });
  assert.equal(await memory.locator(".legend b").count(), 1);
}, { viewport: { width: 1280, height: 1200 } });
