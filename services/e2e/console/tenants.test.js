// TestBrowserTenants starts the cluster and runs this file.
const { writeFileSync } = require("node:fs");
const { scenario, shows, click, inspect } = require("./scenario.js");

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
  await shows(page, "max.local.bytes=1073741824");
  await shows(page, "max.topics=7");
}, { permissions: ["clipboard-read", "clipboard-write"] });
