// The manual's search, dark mode, menu and copy buttons. Every page can be read without this script.
"use strict";

const page = document.documentElement;
const byId = (id) => document.getElementById(id);
const create = (tag, properties) => Object.assign(document.createElement(tag), properties);

// This runs before the page is drawn, so that it does not flash in the other mode.
page.dataset.theme = localStorage.getItem("manual-theme") ?? "";

function switchTheme() {
  const prefersDark = matchMedia("(prefers-color-scheme: dark)").matches;
  const isDark = page.dataset.theme === "dark" || (page.dataset.theme === "" && prefersDark);
  page.dataset.theme = isDark ? "light" : "dark";
  localStorage.setItem("manual-theme", page.dataset.theme);
}

// commandsOf leaves out the prompts and the output of a terminal session.
function commandsOf(code) {
  const commands = code.textContent.match(/(?<=^\$ )(?:.*\\\n)*.*/gm);
  const isSession = code.classList.contains("language-console") && commands;
  return isSession ? commands.join("\n") + "\n" : code.textContent;
}

function addCopyButton(code) {
  const button = create("button", { type: "button", textContent: "Copy" });
  button.addEventListener("click", async () => {
    await navigator.clipboard.writeText(commandsOf(code));
    button.textContent = "Copied";
    setTimeout(() => (button.textContent = "Copy"), 2000);
  });

  const block = code.parentElement;
  const example = create("div", { className: "example" });
  block.replaceWith(example);
  example.append(block, button);
}

function loadScript(name) {
  return new Promise((onload, onerror) => {
    document.head.append(create("script", { src: page.dataset.root + "static/" + name, onload, onerror }));
  });
}

const stopWords = new Set("a an and are can do does for from how i in is it my of on or the to what when where which with".split(" "));

// stem lets "backups" find "backup", and "revoking" find "revoke".
const stem = (word) => word.replace(/(?<=\w{3})(ing|ed|es|e|s)$/, "");

async function buildIndex() {
  await Promise.all([loadScript("minisearch.js"), loadScript("sections.js")]);
  const index = new MiniSearch({
    idField: "url",
    fields: ["page", "heading", "text"],
    storeFields: ["page", "heading", "text"],
    processTerm: (term) => (stopWords.has(term.toLowerCase()) ? null : stem(term.toLowerCase())),
    searchOptions: {
      boost: { heading: 3, page: 1.5 },
      // A guide usually answers a question better than a table does.
      boostDocument: (url) => (/^(reference|developing)\//.test(url) ? 0.5 : 1),
      prefix: (term, i, terms) => i === terms.length - 1,
      fuzzy: (term) => (term.length > 5 ? 1 : 0),
    },
  });
  index.addAll(window.manualSections);
  return index;
}

function resultLink(hit) {
  const at = Math.max(0, hit.text.toLowerCase().indexOf(hit.terms[0]));
  const start = hit.text.lastIndexOf(" ", at - 40) + 1;
  const title = hit.heading === hit.page ? hit.page : `${hit.page} › ${hit.heading}`;

  // A term is a stem of letters and digits, and matches the beginning of a word. Every second piece is a match.
  const matches = new RegExp(`\\b((?:${hit.terms.join("|").replace(/[^\w|]/g, ".")})\\w*)`, "i");
  const pieces = ((start > 0 ? "…" : "") + hit.text.slice(start, start + 170) + "…").split(matches);
  const snippet = create("span");
  snippet.append(...pieces.map((piece, i) => (i % 2 ? create("mark", { textContent: piece }) : piece)));

  const link = create("a", { href: page.dataset.root + hit.id });
  link.append(create("b", { textContent: title }), snippet);
  return link;
}

function setUpSearch(field, results) {
  let index;
  async function search() {
    index ??= buildIndex();
    const hits = (await index).search(field.value).slice(0, 12);
    results.replaceChildren(...hits.map(resultLink));
    if (hits.length === 0) results.append(create("p", { textContent: "No results" }));
    results.hidden = field.value.trim() === "";
  }
  field.addEventListener("focus", search);
  field.addEventListener("input", search);

  field.parentElement.addEventListener("keydown", (event) => {
    const stops = [field, ...results.querySelectorAll("a")];
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step) {
      event.preventDefault();
      stops[stops.indexOf(event.target) + step]?.focus();
    }
    if (event.key === "Enter" && event.target === field) stops[1]?.click();
    if (event.key === "Escape") results.hidden = true;
  });
  document.addEventListener("click", (event) => (results.hidden ||= event.target !== field));
  document.addEventListener("keydown", (event) => {
    if (event.key === "/" && event.target !== field) {
      event.preventDefault();
      field.focus();
    }
  });
}

document.addEventListener("DOMContentLoaded", () => {
  setUpSearch(byId("search"), byId("results"));
  byId("theme").addEventListener("click", switchTheme);
  byId("menu").addEventListener("click", ({ target }) => (target.ariaExpanded = target.ariaExpanded === "false"));

  for (const heading of document.querySelectorAll("main :is(h2, h3, h4)")) {
    heading.append(create("a", { className: "permalink", href: "#" + heading.id, textContent: "#", ariaLabel: "Link to this section" }));
  }
  for (const cell of document.querySelectorAll("td")) {
    cell.dataset.label = cell.closest("table").rows[0].cells[cell.cellIndex].textContent;
  }
  for (const scrollable of document.querySelectorAll("pre, table")) scrollable.tabIndex = 0;

  // Browsers offer the clipboard only to secure pages.
  if (navigator.clipboard) document.querySelectorAll("pre code").forEach(addCopyButton);
});
