// TestBrowserRecords starts the cluster and runs this file.
const assert = require("node:assert/strict");
const { readFile } = require("node:fs/promises");
const { scenario, shows, click, inspect } = require("./scenario.js");

scenario("the field that was found is in view, another is chosen, and both are exported", async (page) => {
  await page.goto("/topics/orders/records?q=köln");
  await click(page, "Columns");
  await page.getByLabel("value.buyer.name").check();
  await inspect(page, "choices");
  await click(page, "Show columns");
  await page.waitForURL(/column=/);
  const cell = page.locator('[data-path="value.buyer.city"]').first();
  const { x, width } = await cell.boundingBox();
  assert.equal(await cell.textContent(), "Köln");
  assert.ok(x + width <= page.viewportSize().width);
  const widths = await page.locator("tbody tr").first().locator("td").evaluateAll((cells) => cells.map((c) => c.offsetWidth));
  assert.ok(widths.at(-1) >= 280 && widths.at(-1) === Math.max(...widths), `the value is not the widest of ${widths}`);
  await inspect(page, "columns");
  const [download] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name: "CSV" }).first().click()]);
  assert.equal(download.suggestedFilename(), "orders.csv");
  assert.match(await readFile(await download.path(), "utf8"), /,order-3,Köln,'=Buyer 3,/);
  await page.setViewportSize({ width: 390, height: 900 });
  await inspect(page, "phone");
});

scenario("bytes are read as hex, as an integer and with a .proto file, and resent", async (page) => {
  await page.goto("/topics/packed/records/0/0");
  await shows(page, /00000010 .* \|is longer than a\|/);
  await inspect(page, "hex");
  await click(page, "Records");
  await page.getByLabel("Key as").selectOption("int64");
  await page.getByRole("cell", { name: "1234", exact: true }).waitFor();
  await click(page, ".proto files");
  const buffer = Buffer.from('\ufeffsyntax = "proto3";\r\npackage shop;\r\nmessage Address { string street = 1; int32 floor = 2; }');
  await page.getByLabel("Files").setInputFiles({ name: "address.proto", mimeType: "text/plain", buffer });
  await inspect(page, "upload");
  await click(page, "Use these files");
  await shows(page, '"floor": 5');
  await inspect(page, "decoded");
  await click(page, "0");
  await page.waitForURL(/records\/0\/0/);
  await shows(page, "1234");
  await click(page, "Resend");
  await page.waitForURL(/resend/);
  await inspect(page, "resend");
  await click(page, "Resend");
  await shows(page, "Resent to packed, partition 0 at offset 1");
});

scenario("aborted and open records are marked", async (page) => {
  await page.goto("/topics/ledger/records?uncommitted=on");
  assert.deepEqual(await page.locator("tbody td:nth-child(4)").allTextContents(), ["open", "", "aborted"]);
  await inspect(page, "transactions");
});

scenario("a search begins at the newest record, and the value has the width", async (page) => {
  await page.goto("/topics/orders/records?filter=record.offset>=0");
  await page.getByLabel("Newest first").check();
  await click(page, "Search");
  await page.waitForURL(/newest=on/);
  const table = await page.locator("table").boundingBox();
  assert.ok((await page.locator("td.value").first().boundingBox()).width > table.width / 2);
  await page.locator("td.value summary").first().click();
  await inspect(page, "newest");
});

scenario("a topic is read as a table, and its usage names the writer and that reader", async (page) => {
  await page.goto("/topics/prices");
  await click(page, "Table");
  await shows(page, "2 keys from 5 records");
  await page.getByRole("row", { name: /^pear.*cents\W+95/ }).waitFor();
  await inspect(page, "table");
  await page.getByLabel("Filter", { exact: true }).fill("record.value.cents == 80");
  await click(page, "Search");
  await shows(page, "No keys to show");

  await click(page, "Usage");
  await page.getByRole("row", { name: /User:ANONYMOUS kgo \d.* ago –/ }).waitFor();
  await page.getByRole("row", { name: /chancery-console – .* ago –/ }).waitFor();
  await page.getByRole("row", { name: /^shop .* 0 3$/ }).waitFor();
  await inspect(page, "usage");
  await page.setViewportSize({ width: 375, height: 700 });
  await inspect(page, "usage-narrow");
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 375);
});

scenario("Follow keeps its filter and its rows", async (page) => {
  await page.goto("/topics/prices/records?q=plum");
  await click(page, "Follow");
  for (const value of ["plum 1", "fig", "plum 2"]) {
    await page.request.post("/topics/prices/send", { form: { key: "k", value, anyway: "" } });
    if (value !== "fig") await shows(page, value);
  }
  assert.deepEqual(await page.locator("td.value summary").allTextContents(), ["plum 2", "plum 1"]);
  await inspect(page, "follow");
});

scenario("a search fixes a relative time, and a saved search keeps it", async (page) => {
  await page.goto("/topics/orders/records");
  await page.getByLabel("From", { exact: true }).fill("-10m");
  await click(page, "Search");
  await page.waitForURL(/from=\d{4}-/);
  page.once("dialog", (dialog) => dialog.accept("recent"));
  await click(page, "Save");
  assert.match(await page.getByRole("link", { name: "recent" }).getAttribute("href"), /from=-10m/);
  await inspect(page, "fixed");
});
