// What opens above a page: the command palette, dialogs for small actions, and the side panel. Each is also a page of its own, which
// is where its link leads without script.
'use strict';

const palette = document.getElementById('palette');

function openPalette() {
  if (!palette) return;
  const field = palette.querySelector('input');
  palette.showModal();
  field.select();
  htmx.trigger(field, 'opened');
}

if (palette) {
  const field = palette.querySelector('input');
  const hits = () => [...palette.querySelectorAll('.hits :is(a, button)')];
  const selected = () => palette.querySelector('[data-selected]');
  const select = hit => {
    selected()?.removeAttribute('data-selected');
    hit?.setAttribute('data-selected', '');
    hit?.scrollIntoView({ block: 'nearest' });
  };

  // Enter may come before the hits for what was typed, and then waits for them.
  let waitsForHits = false;
  const areCurrent = () => palette.querySelector('[data-query]')?.dataset.query === field.value.trim();
  const choose = () => {
    waitsForHits = !areCurrent();
    if (!waitsForHits) selected()?.click();
  };

  new MutationObserver(() => {
    select(hits()[0]);
    if (waitsForHits) choose();
  }).observe(document.getElementById('jump-hits'), { childList: true });
  field.addEventListener('input', () => { waitsForHits = false; });
  palette.addEventListener('close', () => { waitsForHits = false; });
  field.form.addEventListener('submit', e => {
    e.preventDefault();
    choose();
  });
  field.addEventListener('keydown', e => {
    if (e.isComposing) return;
    if (e.key === 'Escape') palette.close(); // a search field would only be cleared
    const by = { ArrowDown: 1, ArrowUp: -1 }[e.key];
    if (!by) return;
    e.preventDefault();
    select(hits().at((hits().indexOf(selected()) + by) % hits().length));
  });

  document.getElementById('open-palette').addEventListener('click', e => {
    e.preventDefault();
    openPalette();
  });
  document.addEventListener('keydown', e => {
    if (!(e.ctrlKey || e.metaKey) || e.altKey || e.shiftKey || e.key.toLowerCase() !== 'k') return;
    e.preventDefault();
    if (palette.open) palette.close(); else openPalette();
  });
}

const overlay = document.getElementById('overlay');
if (overlay) {
  // The routes are patterns such as keys/{name}/rotate. A side panel shows an entry by its number.
  const matcher = (routes, wildcard) => new RegExp(`^/console/(${routes.trim().replaceAll(' ', '|').replace(/\{\w+\}/g, wildcard)})$`);
  const dialogs = matcher(overlay.dataset.dialogs, '[^/]+'), panels = matcher(overlay.dataset.panels, '\\d+');

  const kindOf = link => {
    if (link.origin !== location.origin || link.pathname === '/console/' || link.id === 'edit-request') return '';
    if (dialogs.test(link.pathname)) return 'dialog';
    return panels.test(link.pathname) && link.closest('table, #overlay[data-kind=panel]') ? 'panel' : '';
  };

  // A step-up, an error and anything else that is not the page itself get the whole window.
  const show = async (link, kind) => {
    const answer = await fetch(link.href, { redirect: 'manual' }).catch(() => null);
    if (!answer?.ok) return location.assign(link.href);

    const page = new DOMParser().parseFromString(serverHTML.createHTML(await answer.text()), 'text/html');
    const content = page.getElementById('main');
    for (const note of content.querySelectorAll('[id^=draft-]')) note.remove();
    separateIDs(content);

    palette.close();
    overlay.firstElementChild.replaceChildren(...content.childNodes);
    overlay.ariaLabel = overlay.querySelector('h1').textContent;
    Object.assign(overlay.dataset, { kind, page: link.pathname + link.search });
    overlay.showModal();
    const field = overlay.querySelector('form :is(input:not([type=hidden]), select, textarea)');
    (field && field.type !== 'radio' ? field : overlay).focus(); // a focused radio button looks chosen
    overlay.scrollTop = 0;
    document.dispatchEvent(new Event('overlay'));
  };

  // The page below may use the same IDs.
  const separateIDs = content => {
    for (const element of content.querySelectorAll('[id]')) {
      if (!document.getElementById('main').querySelector('#' + CSS.escape(element.id))) continue;
      for (const name of ['for', 'aria-labelledby', 'aria-describedby']) {
        for (const user of content.querySelectorAll(`[${name}="${CSS.escape(element.id)}"]`)) user.setAttribute(name, 'overlay-' + element.id);
      }
      element.id = 'overlay-' + element.id;
    }
  };

  document.addEventListener('click', e => {
    if (e.ctrlKey || e.metaKey || e.shiftKey || e.altKey || e.defaultPrevented) return;
    if (e.target.closest('#overlay [data-cancel]')) {
      e.preventDefault();
      return overlay.close();
    }

    // A click anywhere in a row of the audit log opens its details.
    const rowLink = getSelection().isCollapsed && e.target.closest('.entries tbody tr')?.querySelector('th a');
    const link = e.target.closest('a[href]') ?? rowLink, kind = link && kindOf(link);
    if (!kind) return;
    e.preventDefault();
    show(link, kind);
  });

  // If the server is down, the dialog stays with its input, instead of giving way to the browser's error page.
  let isReachable = false;
  overlay.addEventListener('submit', async e => {
    const form = e.target;
    if (isReachable || form.dataset.passkey) return;
    e.preventDefault();
    form.querySelector('#unreachable')?.remove();

    const answer = await fetch(overlay.dataset.page, { method: 'HEAD', redirect: 'manual' }).catch(() => null);
    isReachable = !!answer && answer.status < 502;
    if (isReachable) form.requestSubmit(e.submitter);
    else form.lastElementChild.before(Object.assign(document.createElement('p'), {
      id: 'unreachable', className: 'problem', role: 'alert', textContent: overlay.dataset.unreachable,
    }));
    isReachable = false;
  });
  overlay.addEventListener('close', () => overlay.open || overlay.firstElementChild.replaceChildren());
}

// A click beside the palette or the side panel closes it. A dialog may hold input, and stays.
document.addEventListener('pointerdown', ({ target, clientX: x, clientY: y }) => {
  if (!target.matches('#palette, [data-kind=panel]')) return;
  const box = target.getBoundingClientRect();
  if (x < box.left || x > box.right || y < box.top || y > box.bottom) target.close();
});
