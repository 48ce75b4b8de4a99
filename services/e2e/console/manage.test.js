// TestBrowserBelowAPath starts the cluster and runs this file. With SCREENSHOTS set to a folder, it saves the pages there.
const assert = require("node:assert/strict");
const axe = require("axe-core");
const { scenario, shows, click, signIn } = require("./scenario.js");

for (const colorScheme of ["light", "dark"]) {
  scenario(`the pages load only from below the path, and are accessible in the ${colorScheme} theme`, async (page) => {
    const problems = [];
    page.on("request", (request) => new URL(request.url()).pathname.startsWith("/kafka/") || problems.push(request.url()));
    await signIn(page, "/kafka/topics");
    for (const [name, path, text] of [
      ["queue", "groups/workers?tab=queue", "Offset rejected by client."], ["group", "groups/billing", "Oldest unread record"],
      ["topics", "topics", "B remote"], ["settings", "topics/orders/settings", "In milliseconds."], ["acl", "acls/edit", "Operations"],
      ["users", "users", "SCRAM-SHA-256"], ["runbook", "runbooks/stuck-group", "A group stands still"],
      ["mirrors", "mirrors", "Link old"], ["mirror", "mirrors/payments", "Mirrored up to"],
    ]) {
      await page.goto("/kafka/" + path);
      await shows(page, text);
      if (name === "group") await page.locator(".legend b", { hasText: /^2$/ }).waitFor();
      if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${colorScheme}.png` });
      await page.evaluate(axe.source);
      const found = await page.evaluate(async () => (await axe.run({ preload: false, resultTypes: ["violations"] })).violations);
      problems.push(...found.map((v) => `${path}: ${v.id}: ${v.nodes[0].html}`));
    }
    assert.deepEqual(problems, []);
  }, { colorScheme, viewport: { width: 1280, height: 900 } });
}

scenario("create a user, and add, edit and delete a rule", async (page) => {
  await signIn(page, "/kafka/users");
  await click(page, "New user");
  await page.locator("main [name=name]").fill("dave");
  await page.getByLabel("Password").fill("secret");
  await page.getByLabel("Again").fill("secret");
  await click(page, "Create user");
  await shows(page, "Created user dave.");
  await page.keyboard.type("ga");
  await click(page, "Add ACLs");
  await page.getByLabel("Principal").fill("dave");
  await page.locator("main [name=name]").fill("orders");
  await page.getByLabel("write", { exact: true }).check();
  await click(page, "Save");
  await click(page, "Edit");
  await page.getByLabel("Pattern").selectOption("prefixed");
  await click(page, "Save");
  await shows(page, "Added: allow User:dave to write on topic orders (prefixed)");
  await click(page, "Delete");
  await page.locator("[name=confirm]").fill("delete");
  await click(page, "Delete");
  await shows(page, "No ACLs");
});

scenario("single sign-on, filters and signing out stay below the path", async (page) => {
  await page.goto("/kafka/runbooks");
  await click(page, "Use single sign-on");
  await page.waitForURL("/kafka/runbooks");
  await page.getByLabel("Filter").fill("stuck-group");
  await page.waitForURL("/kafka/runbooks?q=stuck-group");
  await click(page, "A group stands still");
  await click(page, "hot partition");
  await page.waitForURL("/kafka/runbooks/hot-partition");
  await click(page, "Sign out");
  await page.waitForURL("/kafka/login");
});
