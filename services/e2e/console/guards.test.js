// TestBrowserGuards starts the cluster and runs this file.
const assert = require("node:assert/strict");
const { inspect, scenario, shows, click } = require("./scenario.js");

const field = (page, name) => page.locator(`main [name=${name}]`);

scenario("a record gets its topic's schemas, and one that does not fit needs a second click", async (page) => {
  await page.goto("/topics/payments/send");
  assert.equal(await field(page, "key-format").inputValue(), "schema");
  assert.equal(await field(page, "value-format").inputValue(), "schema");
  await field(page, "value").fill('{"amount": 2}');
  await click(page, "Send");
  await shows(page, "Sent to partition 0 at offset 0.");

  await page.goto("/topics/customers/send");
  await field(page, "key").fill("7");
  await field(page, "value-format").selectOption("null");
  await click(page, "Send");
  await shows(page, "Enter partition 0.");
  await inspect(page, "send-misfit");
  await field(page, "partition").fill("0");
  await click(page, "Send");
  await shows(page, "Sent to partition 0");
}, { viewport: { width: 1280, height: 900 } });

scenario("forms say how they have read a value or a name", async (page) => {
  await page.goto("/settings/edit?kind=topic&name=ledger&key=retention.ms");
  await field(page, "value").fill("12m");
  await click(page, "Save");
  await shows(page, "is read as 12 minutes");
  await inspect(page, "retention");

  await page.goto("/groups/billing/reset?to=2026-03-01T14:30");
  await shows(page, "is read as 2026-03-01 14:30:00 UTC");
  await inspect(page, "reset");

  await page.goto("/quotas/edit?user=billing_app&key=producer_byte_rate&value=1MB");
  await field(page, "value").press("Enter");
  await shows(page, 'did you mean "billing-app"?');
  await inspect(page, "quota-warning");
});

scenario("revoke a leaked password", async (page) => {
  await page.goto("/users/password?name=billing-app");
  await field(page, "password").fill("fresh");
  await field(page, "again").fill("fresh");
  await page.getByLabel("has leaked").check();
  await inspect(page, "revoke");
  await click(page, "Change password");
  await shows(page, 'closed its connections. User "billing-app" keeps no old SCRAM password.');
});
