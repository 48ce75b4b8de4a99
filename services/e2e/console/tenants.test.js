// TestBrowserTenants starts the cluster and runs this file.
const assert = require("node:assert/strict");
const { writeFileSync } = require("node:fs");
const { scenario, shows, click, inspect } = require("./scenario.js");

/**
 * Counts the pieces of text that take more than one line.
 * @param {Element} cell
 * @returns {number}
 */
function brokenWords(cell) {
  return [...cell.childNodes].filter((node) => {
    const range = document.createRange();
    range.selectNodeContents(node);
    return range.getClientRects().length > 1;
  }).length;
}

scenario("the operator sees a tenant's name, and how full a disk is", async (page) => {
  for (const [path, text] of [["topics", "@acme/orders"], ["groups", "@acme/billing"], ["nodes", /\d%/]]) {
    await page.goto(`/${path}`);
    await shows(page, text);
    await inspect(page, path);
  }
});

scenario("the operator creates a tenant, and copies its settings", async (page) => {
  await page.goto("/tenants");
  await click(page, "New tenant");
  await page.getByRole("textbox", { name: "Name", exact: true }).fill("acme");
  await page.getByLabel("Disk space").fill("plenty");
  await page.getByLabel("Further settings").fill("max.topics=7");
  await click(page, "Create tenant");
  await shows(page, "expected a size such as");
  await inspect(page, "new-tenant");

  await page.getByLabel("Disk space").fill("1GiB");
  await click(page, "Create tenant");
  await shows(page, "Tenant acme exists already");

  await page.getByRole("textbox", { name: "Name", exact: true }).fill("globex");
  await click(page, "Create tenant");
  await shows(page, "sasl.username=@globex/admin");
  await inspect(page, "tenant-ready");
  await page.getByRole("button", { name: "Copy" }).first().click();
  await shows(page, "Copied");
  writeFileSync(process.env.COPIED_SETTINGS, await page.evaluate(() => navigator.clipboard.readText()));

  await click(page, "Go to the tenant");
  await shows(page, "1 GiB");
  await page.getByRole("row", { name: "Topics 0 7" }).waitFor();
  await page.goBack();
  await page.getByRole("heading", { level: 1, name: /tenant/i }).waitFor();
}, { permissions: ["clipboard-read", "clipboard-write"] });

scenario("the operator changes a tenant's limits, shares a topic and suspends it", async (page) => {
  await page.goto("/tenants");
  await inspect(page, "tenants");
  await click(page, "acme");
  await click(page, "Change limits");
  await page.getByLabel("Produce byte rate").fill("fast");
  await page.getByText("more limits").click();
  await page.getByLabel("ACLs").fill("unlimited");
  await click(page, "Save limits");
  await shows(page, "expected a size such as");
  await inspect(page, "tenant-limits");
  await page.getByLabel("Produce byte rate").fill("10MiB/s");
  await click(page, "Save limits");
  await shows(page, /Changed max.acls to .*, produce.byte.rate to 10MiB.* for tenant acme./);
  await shows(page, "10 MiB/s");

  await click(page, "Share a topic");
  await page.getByLabel("Topic", { exact: true }).fill("orders");
  await page.getByLabel("Tenant that reads it").fill("globex");
  await click(page, "Share topic");
  await shows(page, "Shared @acme/orders with tenant globex.");

  const wide = page.viewportSize();
  await page.setViewportSize({ width: 320, height: 800 });
  for (const name of ["@acme/orders", "compression.zstd.level"]) {
    const header = page.getByRole("rowheader", { name: new RegExp(name.replaceAll(".", ". ?")) });
    assert.equal(await header.evaluate(brokenWords), 0, `words of ${name} are broken`);
  }
  await page.setViewportSize(wide);

  await click(page, "Suspend");
  await page.getByLabel("Its clients").selectOption("read-only");
  await page.getByLabel("to confirm").fill("acme");
  await click(page, "Suspend tenant");
  await shows(page, "acme read-only");
  await inspect(page, "tenant");
  await click(page, "Resume");
  await shows(page, "acme active");

  await click(page, "Stop sharing");
  await page.getByLabel("to confirm").fill("globex");
  await click(page, "Stop sharing");
  await shows(page, "Stopped sharing @acme/orders");
});

scenario("a low window shows Sign out's place, and a wide one all columns of the manual", async (page) => {
  await page.goto("/");
  const last = await page.locator("aside > :last-child").boundingBox();
  assert.ok(last && last.y + last.height <= 800, `the end of the side bar is at ${JSON.stringify(last)}, want it on the screen`);
  await page.setViewportSize({ width: 1920, height: 1080 });
  await page.goto("/runbooks/configuration");
  const ends = await page.locator("th", { hasText: "meaning" }).evaluateAll((all) => all.map((th) => th.getBoundingClientRect().right));
  assert.ok(ends.length > 0 && Math.max(...ends) <= 1920, `the columns end at ${ends}, want them on the screen`);
  const hidden = await page.locator(".prose table").evaluateAll((all) => all.filter((t) => t.scrollWidth > (t.parentElement?.clientWidth ?? 0) + 1).length);
  assert.equal(hidden, 0, "tables need a scrollbar");
}, { viewport: { width: 1280, height: 800 } });

scenario("Pause becomes Resume when somebody else pauses the balancer", async (page) => {
  await page.clock.install();
  await page.goto("/balance");
  const other = await page.context().browser().newPage({ baseURL: process.env.CONSOLE });
  await other.goto("/balance");
  await click(other, "Pause");
  await shows(other, "is paused");
  await other.close();
  await page.clock.runFor(10_000);
  await page.getByRole("button", { name: "Resume", exact: true }).waitFor();
});
