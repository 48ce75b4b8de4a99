// TestBrowserInCI starts the cluster and runs this file.
const assert = require("node:assert/strict");
const axe = require("axe-core");
const { inspect, scenario, shows, click, signIn } = require("./scenario.js");

scenario("single sign-on returns to the page; signing out ends the session", async (page) => {
  await page.goto("/groups");
  await click(page, "Use single sign-on");
  await page.waitForURL("/groups");
  await shows(page, "carol");
  await click(page, "Sign out");
  await page.waitForURL("/login");
  await page.goto("/groups");
  await shows(page, "Use single sign-on");
});

scenario("find a record by a header, and save the search", async (page) => {
  await signIn(page, "/topics/orders/records");
  await page.getByLabel("Filter").fill('record.headers["trace"] == "t-17"');
  await click(page, "Search");
  await shows(page, "1 record found");
  await shows(page, "order-17");
  page.once("dialog", (dialog) => dialog.accept("seventeen"));
  await click(page, "Save");
  await page.goto("/topics/orders/records");
  await click(page, "seventeen");
  await shows(page, "1 record found");
});

scenario("reset a group with a preview, and undo it", async (page) => {
  await signIn(page, "/groups/billing");
  await click(page, "Reset offsets");
  await page.locator("[name=to]").fill("start");
  await click(page, "Preview");
  await shows(page, "20 read again");
  await click(page, "Apply these offsets");
  await shows(page, "Applied");
  await page.reload();
  await shows(page, "sent already");
  await inspect(page, "reset-reloaded");
  await click(page, "Undo");
  await shows(page, "Lag in records10");
  await page.locator(".legend b", { hasText: /^10$/ }).waitFor();
  await page.goBack();
  await page.getByRole("button", { name: "Preview" }).waitFor();
});

scenario("send a record after correcting a mistake, then follow the topic", async (page) => {
  const value = "\ntwo\nlines <b>&amp; \u202e\u0085";
  await signIn(page, "/topics/orders/send");
  await page.locator("[name=value]").fill(value);
  await page.getByLabel("Partition").fill("9");
  await click(page, "Send");
  await shows(page, "from 0 to 0");
  await page.getByLabel("Partition").fill("0");
  await click(page, "Send");
  await shows(page, "Sent to partition 0 at offset 30");
  assert.equal(await (await page.request.get("/topics/orders/records/0/30?download=value")).text(), value);
  await click(page, "Follow");
  await shows(page, "following");
  await page.request.post("/topics/orders/send", { form: { value: "arrived later" } });
  await shows(page, "arrived later");
  await page.request.post("/topics/orders/send", { form: { value: "arrived last" } });
  await shows(page, "arrived last");
  assert.deepEqual(await page.locator("tbody td:nth-child(3)").allTextContents(), Array.from({ length: 33 }, (_, i) => String(32 - i)));
  await page.context().clearCookies();
  await shows(page, "Your session has ended");
});

scenario("a user without rights sees and may do nothing", async (page) => {
  await signIn(page, "/topics", "bob", "bob");
  for (const path of await sectionsOf(page)) {
    await page.goto(path);
    assert.doesNotMatch(await page.content(), /orders|billing|hostile/, path);
  }
  await page.goto("/topics/orders/delete");
  await shows(page, "You do not have the required permission");
  assert.equal(await page.locator("[name=confirm]").count(), 0);
});

scenario("markup and bidi characters stay text, even without the policy", async (page) => {
  await signIn(page, "/groups");
  for (const path of ["/groups", "/jump?name=script", "/topics/hostile/records", "/topics/hostile/records/0/0"]) {
    await page.goto(path);
    await shows(page, "<script>window.ran=1</script><img src=x onerror=window.ran=1>\\u202egpj.exe");
    assert.equal(await page.evaluate("window.ran"), undefined, path);
    assert.doesNotMatch(await page.content(), /\u202e/, path);
  }
}, { bypassCSP: true });

scenario("keyboard only", async (page) => {
  const keys = page.keyboard;
  async function activate(text) {
    for (let stops = 0; await page.evaluate("document.activeElement.textContent") !== text; stops++) {
      assert.ok(stops < 60, `Tab does not reach ${text}`);
      await keys.press("Tab");
    }
    await keys.press("Enter");
  }
  await signIn(page, "/");
  await keys.type("gt");
  await page.waitForURL("/topics");
  await keys.type("/ord");
  await page.waitForURL("/topics?q=ord");
  await keys.press("Escape");
  await keys.type("j\n");
  await page.waitForURL("/topics/orders");
  await activate("Send a record");
  await page.locator("[name=key]:focus").waitFor();
  await keys.type("typed");
  await activate("Send");
  await page.waitForURL("/topics/orders/records");
  await shows(page, "typed");
  await keys.type("j\n");
  await shows(page, "Open this record");
  await keys.press("Control+k");
  await keys.type("bill");
  await page.locator("#matches a:only-child", { hasText: "billing" }).waitFor();
  await keys.press("ArrowDown");
  await keys.press("Enter");
  await page.waitForURL("/groups/billing");
});

scenario("a search marks its matches, and a form is sent only once", async (page) => {
  await signIn(page, "/topics/orders/records?q=ORDER-17");
  assert.deepEqual(await page.evaluate(() => [...CSS.highlights.get("found")].map((r) => r.startContainer.data.slice(r.startOffset, r.endOffset))), ["order-17"]);
  await page.goto("/topics/orders/send");
  const sent = await page.locator("main form").evaluate((form) => [1, 2].map(() => form.dispatchEvent(new SubmitEvent("submit", { bubbles: true, cancelable: true }))));
  assert.deepEqual(sent, [true, false]);
});

scenario("a phone shows what matters without scrolling sideways", async (page) => {
  await signIn(page, "/");
  for (const [path, selector] of [
    ["/topics", "thead >> text=Size"], ["/groups", "thead >> text=Behind"], ["/topics/orders/records", "tbody summary"], ["/settings", "aside [aria-current]"],
  ]) {
    await page.goto(path);
    const { x, width } = await page.locator(selector).first().boundingBox();
    assert.ok(x >= 0 && x + width <= 390, `${path}: ${selector} is at ${x} to ${x + width}, want 0 to 390`);
  }
}, { viewport: { width: 390, height: 800 } });

scenario("an update renews the heading and keeps a table's scroll position", async (page) => {
  await signIn(page, "/topics");
  await page.locator(".scroll").evaluate((box) => (box.scrollLeft = 20));
  await page.request.post("/new-topic", { form: { name: "third" } });
  await shows(page, "3 topics");
  assert.equal(await page.locator(".scroll").evaluate((box) => box.scrollLeft), 20);
}, { viewport: { width: 240, height: 800 } });

const sectionsOf = (page) => page.locator("aside nav a").evaluateAll((links) => links.map((link) => link.pathname));
const isDark = (page) => page.evaluate(() => getComputedStyle(document.querySelector("main")).backgroundColor.match(/\d+/)[0] < 128);

for (const colorScheme of ["light", "dark"]) {
  scenario(`the ${colorScheme} theme is accessible and can be switched`, async (page) => {
    await signIn(page, "/");
    await page.locator(".plot canvas").first().waitFor();
    const details = ["/topics/orders", "/topics/hostile/records", "/topics/orders/send", "/groups/billing", "/groups/billing/reset?to=end", "/nowhere"];
    const violations = [];
    for (const path of ["/login", ...await sectionsOf(page), ...details]) {
      await page.goto(path);
      await page.evaluate(axe.source);
      const found = await page.evaluate(async () => (await axe.run({ preload: false, resultTypes: ["violations"] })).violations);
      violations.push(...found.map((v) => `${path}: ${v.id}: ${v.nodes[0].html}`));
    }
    assert.deepEqual(violations, []);
    assert.equal(await isDark(page), colorScheme === "dark");
    await click(page, "Switch theme");
    await page.reload();
    assert.equal(await isDark(page), colorScheme !== "dark");
  }, { colorScheme });
}
