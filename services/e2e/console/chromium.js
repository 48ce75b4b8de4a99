const { execSync } = require("node:child_process");
const { chromium } = require("playwright-core");

// launch starts the browser that CHROMIUM names, or else the one on the PATH.
exports.launch = () => chromium.launch({
  executablePath: process.env.CHROMIUM || execSync("command -v chromium || command -v chromium-browser").toString().trim(),
  args: ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync",
    "--disable-lcd-text", "--font-render-hinting=none"],
});
