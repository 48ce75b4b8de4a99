// TestBrowserTenants starts the cluster and runs this file.
const { scenario, shows, inspect } = require("./scenario.js");

scenario("the operator sees a tenant's name, and how full a disk is", async (page) => {
  for (const [path, text] of [["topics", "@acme/orders"], ["groups", "@acme/billing"], ["nodes", /\d%/]]) {
    await page.goto(`/${path}`);
    await shows(page, text);
    await inspect(page, path);
  }
});
