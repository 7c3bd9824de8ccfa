// layoutFaults lists what is wrong with the page at its current size.
function layoutFaults() {
  dispatchEvent(new Event('resize'));
  const faults = [];
  if (document.documentElement.scrollWidth > innerWidth) {
    const wide = [...document.querySelectorAll('main *')].findLast(e => e.getBoundingClientRect().right > innerWidth + 1);
    faults.push('wider than the window: ' + wide?.outerHTML.slice(0, 90));
  }
  for (const table of document.querySelectorAll('table')) {
    if (table.offsetWidth > table.parentElement.offsetWidth + 1) faults.push('wide table: ' + table.innerText.slice(0, 40));
    const isCards = table.matches(':is([data-list], .rows)[data-fit=cards]');
    if (isCards && innerWidth >= 1280) faults.push('a list has the layout of a phone: ' + table.innerText.slice(0, 40));
  }
  const side = document.querySelector('.side');
  if (side.scrollHeight > Math.min(innerHeight, side.clientHeight) + 1) faults.push('the menu is cut off');
  // A closed drop-down lays its hidden text out in the width of its summary, which depends on the fonts. Measure it as it is seen.
  const drops = document.querySelectorAll('details.drop:not([open])');
  for (const drop of drops) drop.open = true;
  // Hashes and other tokens that no line can hold must break; words must not. Japanese prose may break anywhere.
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT), range = new Range();
  const wraps = () => new Set(Array.from(range.getClientRects(), r => Math.round(r.top))).size > 1;
  for (let node; (node = texts.nextNode());) {
    if (!node.data.trim() || node.parentElement.closest('code, pre, textarea, .unseen, [data-fit=cards] thead')) continue;
    range.selectNode(node);
    if (!wraps()) continue;
    for (const word of node.data.matchAll(node.parentElement.closest('thead, nav, button') ? /\w[\w.]+|[\p{sc=Katakana}ー]{2,}/gu : /\w[\w.]+/g)) {
      if (word[0].length > (word[0] < '~' ? 24 : 7)) continue; // longer katakana are compounds
      range.setStart(node, word.index);
      range.setEnd(node, word.index + word[0].length);
      if (wraps()) faults.push('broken word: ' + word[0]);
    }
  }
  for (const drop of drops) drop.open = false;
  return [...new Set(faults)].slice(0, 4).join('; ');
}

// dropRepeatedRows keeps three table rows of each structure. axe takes as long for the fiftieth as for the first.
function dropRepeatedRows() {
  for (const body of document.querySelectorAll('tbody')) {
    const seen = {};
    for (const row of [...body.rows]) {
      const shape = Array.from(row.querySelectorAll('*'), e => e.tagName + e.getAttribute('class') + !e.textContent).join();
      if ((seen[shape] = (seen[shape] ?? 0) + 1) > 3) row.remove();
    }
  }
}
