// Theme, keyboard, plots and saved searches. Pages and forms work without this script.
"use strict";

const root = document.documentElement;
/** @type {(selector: string, within?: ParentNode) => HTMLElement[]} */
const all = (selector, within = document) => [.../** @type {NodeListOf<HTMLElement>} */ (within.querySelectorAll(selector))];
/** @type {(selector: string, within?: ParentNode) => HTMLElement | null} An element that only some pages have. */
const optional = (selector, within = document) => within.querySelector(selector);

/** @type {(selector: string, within?: ParentNode) => HTMLElement} An element that the templates promise. */
function one(selector, within = document) {
  const element = optional(selector, within);
  if (!element) throw new Error(`the page has no ${selector}`);
  return element;
}

const prefersDark = matchMedia("(prefers-color-scheme: dark)");

// This runs before the first paint, so that the other theme never flashes.
if (localStorage.theme) root.dataset.theme = localStorage.theme;

// Plots

/** @type {import("uplot")[]} */
let plots = [];

/** @type {[seconds: number, name: string][]} */
const timeUnits = [[86400, "d"], [3600, "h"], [60, "min"]];
const timeSteps = [60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200, 86400];

/** @type {(value: number | null, unit: string) => string} */
function format(value, unit) {
  if (value === null) return "–";
  if (unit === "ms") return value < 1000 ? `${+value.toPrecision(3)} ms` : format(value / 1000, "seconds");
  if (unit === "seconds") {
    const [size, name] = timeUnits.find(([seconds]) => value >= seconds) ?? [1, "s"];
    return `${+(value / size).toPrecision(3)} ${name}`;
  }
  if (unit !== "bytes" && unit !== "size") return value.toLocaleString("en", { notation: "compact", maximumSignificantDigits: 3 }) + unit;
  const power = Math.min(4, Math.floor(Math.log2(Math.max(value, 1)) / 10));
  return `${+(value / 1024 ** power).toPrecision(3)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}${unit === "bytes" ? "/s" : ""}`;
}

/** @type {(seconds: number, length: number) => string} */
const clock = (seconds, length) => new Date(seconds * 1000).toISOString().slice(11, 11 + length);

/** @param {HTMLElement} box */
function drawPlot(box) {
  /** @type {[number[], ...(number | null)[][]]} */
  const data = JSON.parse(box.dataset.series ?? "");
  const unit = box.dataset.unit ?? "";
  const bytes = unit === "bytes" || unit === "size";
  const legend = one(".legend", box.parentElement ?? box);
  const last = data[0].length - 1;
  const style = getComputedStyle(box);
  const axis = { stroke: style.color, font: "11px Inter", ticks: { show: false }, grid: { stroke: style.borderTopColor, width: 1 } };
  const series = all("i", legend).map((swatch, i) => {
    const stroke = getComputedStyle(swatch).color;
    // A value between two gaps has no line.
    const alone = data[i + 1].flatMap((value, at, values) => (value !== null && (values[at - 1] ?? values[at + 1] ?? null) === null ? [at] : []));
    const line = { stroke, width: 1.75, points: data[0].length < 4 ? { show: true } : { show: false, filter: alone } };
    if (legend.classList.contains("lines")) return { ...line, dash: i % 2 ? [5, 3] : [] };
    return { ...line, ...(i ? { dash: [5, 3] } : { fill: stroke.replace(")", ", 0.1)") }) };
  });
  /** @param {import("uplot")} plot */
  const showValues = ({ cursor: { idx } }) => {
    legend.children[0].textContent = idx == null ? "" : clock(data[0][idx], 8);
    all("b", legend).forEach((b, i) => (b.textContent = format(data[i + 1][idx ?? last], unit)));
  };
  return new uPlot({
    width: box.clientWidth, height: box.clientHeight, legend: { show: false },
    cursor: { y: false, drag: { x: false }, sync: { key: "time" } },
    scales: { x: { range: (_, first) => [Math.min(first, data[0][last] - 60), data[0][last]] }, y: { range: (_, __, max) => [0, unit === "%" ? 100 : Math.max(max * 1.12, 2)] } },
    axes: [
      { ...axis, size: 26, space: 70, incrs: timeSteps, grid: { show: false }, values: (_, ticks) => ticks.map((t) => clock(t, 5)) },
      { ...axis, size: bytes ? 74 : 54, space: 22, values: (_, ticks) => ticks.map((v) => format(v, unit)), ...(bytes && { incrs: Array.from({ length: 44 }, (_, i) => 2 ** i) }),
        ...(unit === "seconds" && { incrs: [1, 2, 5, 10, 30, ...timeSteps, ...Array.from({ length: 16 }, (_, i) => 86400 * 2 ** (i + 1))] }) },
    ],
    series: [{}, ...series], hooks: { setCursor: [showValues], ready: [showValues] },
  }, data, box);
}

function drawPlots() {
  plots.forEach((plot) => plot.destroy());
  plots = all(".plot").map(drawPlot);
}

addEventListener("load", () => {
  document.fonts.ready.then(drawPlots);
  addEventListener("resize", drawPlots);
  addEventListener("htmx:afterSwap", drawPlots);
  prefersDark.addEventListener("change", drawPlots);
});

// Live updates

// An update would take away the focus, the selection or what the user has unfolded.
/** @param {HTMLElement} region */
function inUse(region) {
  return region.querySelector(":focus-visible") || getSelection()?.isCollapsed === false || region.querySelector("details[open]:not([data-unfolded])");
}

// A page asks every ten seconds, so this leaves as long again for the answer.
const overdueMs = 20_000;
let updatedMs = Date.now();
const lastUpdate = () => `The last update was at ${clock(updatedMs / 1000, 8)} UTC.`;

/** @param {string} cause */
function showStale(cause) {
  one("#stale").hidden = false;
  one("#stale p").textContent = `Not up to date. ${lastUpdate()} ${cause}`;
}

/** @param {HtmxEvent} event */
function holdUpdate(event) {
  const source = event.detail.requestConfig.elt;
  if (source.id !== "live") return;
  one("#paused").hidden = !inUse(source);
  one("#paused span").textContent = lastUpdate();
  if (document.hidden || inUse(source)) event.preventDefault();
}

addEventListener("htmx:beforeRequest", holdUpdate);
addEventListener("htmx:beforeSwap", holdUpdate);
addEventListener("htmx:afterRequest", ({ detail: { successful, xhr, requestConfig } }) => {
  if (!xhr.status) return;
  if (!successful) return showStale(xhr.responseText.slice(0, 300));
  const wasHeld = requestConfig.elt.id === "live" && (document.hidden || !one("#paused").hidden);
  if (wasHeld || requestConfig.elt.closest("#palette")) return;
  updatedMs = Date.now();
  one("#stale").hidden = true;
});
addEventListener("htmx:sendError", () => showStale("The gateway cannot be reached."));

// A gateway that hangs causes no event at all, and neither does a computer that has slept.
setInterval(() => {
  const isOverdue = optional("#live[hx-trigger]") && Date.now() - updatedMs > overdueMs;
  if (isOverdue && one("#stale").hidden && one("#paused").hidden) showStale("No answer has come since.");
}, 1000);

// An update replaces the tables, which would scroll them back to their first column.
/** @type {number[]} */
let scrolled = [];
addEventListener("htmx:beforeSwap", () => (scrolled = all(".scroll").map((box) => box.scrollLeft)));
addEventListener("htmx:afterSwap", () => all(".scroll").forEach((box, i) => (box.scrollLeft = scrolled[i] ?? 0)));

// Navigation

addEventListener("DOMContentLoaded", () => {
  const current = optional("aside [aria-current]");
  if (current?.parentElement) current.parentElement.scrollLeft = current.offsetLeft - (innerWidth - current.offsetWidth) / 2;
});

// A second click may reach another gateway, which cannot know of the first while that has no answer.
let submitted = -Infinity;
const requestTimeoutMs = 20_000;

addEventListener("submit", (event) => {
  const { method } = /** @type {HTMLFormElement} */ (event.target);
  if (method === "dialog" || event.submitter?.getAttribute("name") === "download") return;
  root.classList.add("loading");
  if (method !== "post") return;
  if (event.timeStamp - submitted < requestTimeoutMs) return event.preventDefault();
  submitted = event.timeStamp;
  // This page may itself be the answer to a form. Back must open its address, or the browser would ask to send that form again.
  history.replaceState(history.state, "");
});
addEventListener("click", (event) => {
  // The same holds for a link that leads away from such a page.
  if (/** @type {Element} */ (event.target).closest("a[href]")) history.replaceState(history.state, "");
});
addEventListener("pagehide", () => {
  submitted = -Infinity;
  root.classList.remove("loading");
});

// Searches

function highlightMatches() {
  const text = optional(".records")?.dataset.find;
  if (!text || !CSS.highlights) return;
  const pattern = new RegExp(text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"), "gi");
  const found = new Highlight();
  for (const part of all(".records :is(.clip, pre, .headers)")) {
    for (let node, texts = document.createNodeIterator(part, NodeFilter.SHOW_TEXT); (node = texts.nextNode());) {
      for (const { index } of [...(node.textContent ?? "").matchAll(pattern)].slice(0, 10)) {
        found.add(new StaticRange({ startContainer: node, startOffset: index, endContainer: node, endOffset: index + text.length }));
      }
    }
  }
  CSS.highlights.set("found", found);
}

addEventListener("DOMContentLoaded", highlightMatches);

// An update of Follow has only what has arrived since the last one, so the earlier rows move below it.
const maxFollowedRows = 500;
/** @type {HTMLElement | null} */
let followed = null;
let droppedRows = 0;

addEventListener("DOMContentLoaded", () => (followed = optional("#followed")));
addEventListener("htmx:afterSwap", () => {
  const rows = optional("#followed");
  if (!followed || !rows || rows === followed) return;
  rows.append(...followed.children);
  followed = rows;
  for (const row of [...rows.children].slice(maxFollowedRows)) {
    row.remove();
    droppedRows++;
  }
  if (droppedRows) one("#followed-note").textContent = `The page keeps ${maxFollowedRows} rows, and has dropped ${droppedRows.toLocaleString("en")} older ones. Pause to page back.`;
  highlightMatches();
});

// The choice of a decoder applies at once.
addEventListener("change", ({ target }) => {
  if (target instanceof HTMLSelectElement && "submit" in target.dataset) target.form?.requestSubmit();
});

// Saved searches are kept in the browser, by user and topic.

const savedKey = () => `searches ${one("#saved").dataset.owner} ${location.pathname}`;
/** @type {() => Map<string, string>} */
const savedSearches = () => new Map(JSON.parse(localStorage.getItem(savedKey()) ?? "[]"));

/** @param {(searches: Map<string, string>) => void} edit */
function editSearches(edit) {
  const searches = savedSearches();
  edit(searches);
  localStorage.setItem(savedKey(), JSON.stringify([...searches]));
  showSearches();
}

function showSearches() {
  optional("#saved")?.replaceChildren(...[...savedSearches()].map(([name, query]) => {
    const chip = document.importNode(/** @type {HTMLTemplateElement} */ (one("#saved-search")).content, true);
    Object.assign(one("a", chip), { textContent: name, href: `?${query}` });
    Object.assign(one("button", chip), { value: name, ariaLabel: `Remove ${name}` });
    return chip;
  }));
}

addEventListener("DOMContentLoaded", showSearches);

// A search fixes a time such as -10m, but a saved one is meant to stay relative. So the next page learns what was typed.
const positionFields = () => /** @type {HTMLInputElement[]} */ (all("form.search .position input"));
/** @type {(field: HTMLInputElement) => string} */
const asTyped = (field) => (field.value === field.defaultValue ? (field.dataset.typed ?? field.value) : field.value);

addEventListener("submit", ({ target }) => {
  if (target === optional("form.search")) sessionStorage.positions = JSON.stringify(positionFields().map(asTyped));
});
addEventListener("DOMContentLoaded", () => {
  /** @type {string[]} */
  const typed = JSON.parse(sessionStorage.positions ?? "[]");
  sessionStorage.removeItem("positions");
  positionFields().forEach((field, i) => (field.dataset.typed = typed[i] ?? field.defaultValue));
});

// Buttons and keys

/** @param {string} selector */
const openDialog = (selector) => /** @type {HTMLDialogElement | null} */ (optional(selector))?.showModal();
const openPalette = () => openDialog("#palette");
const openShortcuts = () => openDialog("#shortcuts");

/** @type {Record<string, (button: HTMLButtonElement) => unknown>} */
const actions = {
  theme() {
    const dark = root.dataset.theme ? root.dataset.theme === "dark" : prefersDark.matches;
    root.dataset.theme = localStorage.theme = dark ? "light" : "dark";
    drawPlots();
  },
  palette: openPalette,
  shortcuts: openShortcuts,
  async copy(button) {
    await navigator.clipboard.writeText(button.previousElementSibling?.textContent ?? "");
    button.textContent = "Copied";
    setTimeout(() => (button.textContent = "Copy"), 1500);
  },
  saveSearch(button) {
    const name = prompt("Name of this search");
    const fields = [...new FormData(button.form ?? undefined)].map(([field, value]) => [field, String(value)]);
    const query = new URLSearchParams(fields);
    for (const field of positionFields()) query.set(field.name, asTyped(field));
    if (name) editSearches((searches) => searches.set(name, query.toString()));
  },
  removeSearch: (button) => editSearches((searches) => searches.delete(button.value)),
};

addEventListener("click", ({ target }) => {
  if (!(target instanceof Element)) return;
  const button = target.closest("[data-action]");
  if (button instanceof HTMLButtonElement) actions[button.dataset.action ?? ""](button);
  if (target instanceof HTMLDialogElement) target.close();
});

/** @type {(stops: HTMLElement[], by: number) => void} */
function step(stops, by) {
  stops[Math.max(0, stops.findIndex((stop) => stop === document.activeElement) + by)]?.focus();
}

const rowStops = () => all("main tbody tr").flatMap((row) => optional("summary", row) ?? optional("a", row) ?? []);

let afterG = false;

/** @param {KeyboardEvent} event @returns what the key does, if anything. */
function shortcut({ key, target, ctrlKey, metaKey, altKey }) {
  const going = afterG;
  afterG = false;
  if (!(target instanceof Element)) return false;
  if (ctrlKey || metaKey || altKey) return key === "k" && !altKey && openPalette;
  if (target.closest("#palette")) {
    const by = { ArrowDown: 1, ArrowUp: -1 }[key];
    return by && (() => step(all("#palette :is(input, a)"), by));
  }
  if (target.matches("input, select, textarea")) return key === "Escape" && (() => one("main").focus());
  if (going) return () => all("aside [data-key]").find((link) => link.dataset.key === key)?.click();
  return {
    g: () => (afterG = true),
    j: () => step(rowStops(), 1),
    k: () => step(rowStops(), -1),
    "/": () => (optional("main [type=search]") ? one("main [type=search]").focus() : openPalette()),
    "?": openShortcuts,
  }[key];
}

addEventListener("keydown", (event) => {
  const action = shortcut(event);
  if (!action) return;
  event.preventDefault();
  action();
});
