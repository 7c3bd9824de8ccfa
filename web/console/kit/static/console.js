// The script of the page frame. Every page works without it.
'use strict';

// Trusted Types: the one policy that may turn text into HTML is for answers of
// this server, in which html/template has escaped all untrusted text. Code in
// attributes (hx-on, js:) is switched off: the content security policy forbids it anyway.
const rules = { createHTML: s => s, createScript: () => '' };
const serverHTML = window.trustedTypes ? trustedTypes.createPolicy('htmx', rules) : rules;
htmx.registerExtension('chancery', {
  init: api => {
    const none = function () { throw new Error('no code in attributes'); };
    api.initSecurity(serverHTML, none, none);
  },
});

// Buttons that need script are rendered disabled, so that none is pressed before it works. What
// can be copied but has no button of its own, as a serial in a list of facts, gets one.
const copier = document.getElementById('copier')?.content.firstElementChild;
function ready(within) {
  for (const b of within.querySelectorAll('button.copy[disabled]')) b.disabled = !navigator.clipboard;
  for (const t of within.querySelectorAll('time[datetime]:not([title], [data-exact])')) t.title = new Date(t.dateTime).toLocaleString(document.documentElement.lang, { dateStyle: 'medium', timeStyle: 'long' });
  if (copier && navigator.clipboard) for (const c of within.querySelectorAll('dd > code:only-child, dd > a:only-child:has(> code)')) c.after(copier.cloneNode(true));
}

document.addEventListener('click', async e => {
  const button = e.target.closest('button.copy, button.copier');
  if (!button) return;
  await navigator.clipboard.writeText(button.parentElement.querySelector('code').textContent);
  button.dataset.copied = '';
  setTimeout(() => delete button.dataset.copied, 2000);
});

// Keys. Letters do nothing while somebody types, or together with others that browsers use.
const help = document.getElementById('help');
const helpButton = document.getElementById('keys-help');
if (helpButton) {
  helpButton.disabled = false;
  helpButton.addEventListener('click', () => help.showModal());
}

function into(field) {
  field?.focus();
  field?.select();
}

// step moves the focus along links, from the one that has it.
function step(links, by) {
  const shown = [...links].filter(a => a.checkVisibility());
  const at = shown.indexOf(document.activeElement);
  (shown[at + by] ?? (at < 0 ? shown[by > 0 ? 0 : shown.length - 1] : null))?.focus();
}

const rowLinks = 'main tbody th > a:first-of-type';
let leads = 0; // until when a letter leads to a page
document.addEventListener('keydown', e => {
  if (e.ctrlKey || e.metaKey || e.altKey || e.isComposing || document.querySelector('dialog[open]')) return;
  if (e.target.matches?.('input, textarea, select')) return;
  if (Date.now() < leads) {
    leads = 0;
    const a = [...document.querySelectorAll('a[data-go]')].find(a => a.dataset.go === e.key);
    if (a) {
      e.preventDefault();
      a.click();
    }
    return;
  }
  switch (e.key) {
    case '/': e.preventDefault(); into(document.querySelector('main .search input') ?? openPalette()); break;
    case '?': help?.showModal(); break;
    case 'g': leads = Date.now() + 1500; break;
    case 'j': step(document.querySelectorAll(rowLinks), 1); break;
    case 'k': step(document.querySelectorAll(rowLinks), -1); break;
  }
});

for (const event of ['htmx:after:swap', 'overlay']) document.addEventListener(event, () => ready(document));
ready(document);
addEventListener('DOMContentLoaded', () => { document.documentElement.dataset.ready = ''; }); // after all deferred scripts

// The server shows times in this zone, unless the user chose one.
document.cookie = `__Host-chancery-browser-zone=${Intl.DateTimeFormat().resolvedOptions().timeZone}; Path=/; Secure; SameSite=Strict`;

document.getElementById('zones')?.append(...['UTC', ...Intl.supportedValuesOf('timeZone')].map(name => new Option(name)));
document.getElementById('menu')?.addEventListener('click', ({ currentTarget: menu }) => { menu.ariaExpanded = menu.ariaExpanded !== 'true'; });

// The menus close with a click elsewhere, or with Escape.
const openMenus = () => document.querySelectorAll('details.own[open], details.more[open]');
document.addEventListener('click', e => { for (const menu of openMenus()) menu.open = menu.contains(e.target); });
document.addEventListener('keydown', e => {
  if (e.key !== 'Escape') return;
  for (const menu of openMenus()) {
    if (menu.contains(e.target)) menu.firstElementChild.focus();
    menu.open = false;
  }
});

// A menu that has no room on the left of its button opens to the right.
document.addEventListener('toggle', ({ target: menu }) => {
  if (menu.matches('.more[open]')) menu.dataset.opens = menu.getBoundingClientRect().right < menu.lastElementChild.offsetWidth ? 'right' : 'left';
}, true);

// A drop zone names its files. A file that misses it would replace the page, so it goes to the page's first zone.
document.addEventListener('change', ({ target: input }) => {
  const names = input.closest('.dropzone')?.querySelector('output');
  if (names) names.value = Array.from(input.files, file => file.name).join(', ');
});
if (document.querySelector('.dropzone')) {
  const zoneOf = e => e.target.closest?.('input[type=file]') ?? document.querySelector('.dropzone input');
  const mark = (e, isOver) => zoneOf(e).parentElement.toggleAttribute('data-over', isOver);
  addEventListener('dragover', e => { e.preventDefault(); mark(e, true); });
  addEventListener('dragleave', e => mark(e, false));
  addEventListener('drop', e => {
    e.preventDefault();
    mark(e, false);
    const input = zoneOf(e), count = e.dataTransfer.files.length;
    if (count === 0 || count > 1 && !input.multiple) return;
    input.files = e.dataTransfer.files;
    input.dispatchEvent(new Event('change', { bubbles: true }));
  });
}

// A field with data-submits sends its form as soon as it changes.
document.addEventListener('change', e => { if (e.target.closest('[data-submits]')) e.target.form.requestSubmit(); });

const printButton = document.getElementById('print');
if (printButton) {
  printButton.disabled = false;
  printButton.addEventListener('click', () => print());
}

// Signing out empties the tab's storage. If issue.js keeps a key there that was never downloaded, the user is asked first.
const signOut = document.getElementById('sign-out')?.form, unsavedKeys = document.getElementById('unsaved-keys');
signOut?.addEventListener('submit', e => {
  const unsaved = Object.keys(sessionStorage).find(name => name.startsWith(`unsaved ${document.getElementById('who').textContent} `));
  if (!unsaved) return sessionStorage.clear();
  e.preventDefault();
  unsavedKeys.querySelector('a').href = sessionStorage.getItem(unsaved);
  unsavedKeys.showModal();
});
unsavedKeys?.querySelector('.danger').addEventListener('click', () => {
  sessionStorage.clear();
  signOut.submit();
});

// A page that came from another site continues automatically, so that the browser sends our cookie.
const follow = document.querySelector('a[data-follow]');
if (follow) location.replace(follow.href);

// A part that polls may send the browser to another page, which would cancel a link that the user has just followed. The pause
// is limited because the page stays if the link was a download; the next poll then gets the same answer.
let leavingUntil = 0;
addEventListener('beforeunload', () => { leavingUntil = performance.now() + 10000; });
document.addEventListener('htmx:after:request', e => {
  const polls = e.target.matches?.('[hx-trigger^="every"]');
  if (polls && e.detail.ctx.hx.redirect && performance.now() < leavingUntil) e.preventDefault();
});
