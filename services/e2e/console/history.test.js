// TestBrowserHistory starts the cluster and runs this file.
const { scenario, shows, click, inspect } = require("./scenario.js");

scenario("a tiered topic is created, and shown with its retention", async (page) => {
  await page.goto("/new-topic");
  await page.getByRole("textbox", { name: /^Name/ }).fill("audit");
  await page.getByLabel("Retention time").fill("180d");
  await page.getByLabel("Tiering").selectOption("On");
  await page.getByLabel("Time on local disks").fill("200d");
  await click(page, "Create topic");
  await shows(page, "INVALID_CONFIG");
  await inspect(page, "new-topic");

  await page.getByLabel("Time on local disks").fill("6h");
  await click(page, "Create topic");
  await shows(page, "180 days tiered");
  await click(page, "Tiering");
  await page.locator("tbody tr", { hasText: /audit.*180 days/s }).waitFor();
  await page.locator(".plot canvas").first().waitFor();
  await inspect(page, "tiering");
});

scenario("a deleted topic leads to the commands that restore it", async (page) => {
  await page.goto("/recovery");
  await page.locator("tbody tr", { hasText: /drafts(\s*[\d-]{10} [\d:]{8}\.\d{3}){2}\s*[\d-]{10} [\d:]{8}/ }).waitFor();
  await inspect(page, "recovery");
  await click(page, "How to restore");
  await shows(page, "--execute -- drafts");
});
