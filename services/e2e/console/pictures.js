// Takes the pictures of docs/start/console-tour.md. TestPictures starts the cluster and runs this file.
// With PAGE set, as by TestTourPictures, it takes only that page of the console.
const { writeFileSync } = require("node:fs");
const UPNG = require("upng-js");
const { launch } = require("./chromium.js");

async function main() {
  const browser = await launch();
  const page = await browser.newPage({ baseURL: process.env.CONSOLE });
  async function take(name, path, height, colorScheme, prepare) {
    await page.setViewportSize({ width: 1280, height });
    await page.emulateMedia({ colorScheme });
    await page.goto(path);
    await prepare?.();
    const image = UPNG.decode(await page.screenshot());
    // A palette makes the file a third of the size.
    writeFileSync(`../../../docs/pictures/${name}.png`, Buffer.from(UPNG.encode(UPNG.toRGBA8(image), image.width, image.height, 256)));
  }
  if (process.env.PAGE) {
    await take(process.env.PAGE, `/${process.env.PAGE}`, 680, "light");
    await browser.close();
    return;
  }
  await take("health", "/", 1080, "light", () => page.locator("canvas").first().waitFor());
  await take("records", "/topics/orders/records?from=-1m&filter=record.value.amount > 400", 760, "dark", () => page.locator("tbody summary").nth(2).click());
  await take("reset", "/groups/billing/reset?to=-2m", 680, "light");
  process.kill(Number(process.env.VICTIM), "SIGKILL");
  await take("finding", "/", 680, "light", () => page.locator(".finding[open]", { hasText: "is down" }).first().waitFor({ timeout: 90_000 }));
  await browser.close();
}

main();
