// Tables: a list (class "rows", or data-list) has one line a row, but for cells of the class "wrap", and truncates its longest cells
// to fit. A table that still does not fit becomes cards. A complete list (data-list) shows its length and sorts by any column.
// Tick boxes enable the buttons of their form.
'use strict';

{
  const main = document.getElementById('main');
  const orders = new Map(); // by data-list, so that an order outlasts a refresh of the page's live part
  const collator = new Intl.Collator(document.documentElement.lang, { numeric: true });
  const headsOf = table => [...table.tHead?.rows[0].cells ?? []];

  const fit = table => {
    const style = getComputedStyle(table.parentElement);
    const room = () => table.parentElement.clientWidth - parseFloat(style.paddingLeft) - parseFloat(style.paddingRight);
    const phone = innerWidth < 600 && headsOf(table).length > 2;
    const fits = () => table.offsetWidth <= room() + 1;
    table.dataset.fit = 'whole';
    for (const rem of phone ? [] : table.matches('[data-list], .rows') ? [64, 48, 40, 36, 32, 28, 25, 22, 20, 18, 16.5, 15, 14, 13, 12, 11, 10, 9, 8, 7, 6, 5] : [40]) {
      table.style.setProperty('--room', rem + 'rem');
      if (!fits()) continue;
      for (const cell of table.querySelectorAll('tbody :is(th, td)')) if (cell.scrollWidth > cell.clientWidth) cell.title = cell.textContent.trim();
      return;
    }
    table.dataset.fit = 'cards';
  };

  const sort = table => {
    const order = orders.get(table.dataset.list);
    if (!order) return;
    const key = row => {
      const cell = row.cells[order.column];
      return cell.querySelector('time')?.dateTime ?? cell.textContent.trim().replace(/(?<=\d),(?=\d{3})/g, '');
    };
    table.tBodies[0].append(...[...table.tBodies[0].rows].sort((a, b) => order.sign * collator.compare(key(a), key(b))));
    headsOf(table).forEach((th, i) => { th.ariaSort = i !== order.column ? null : order.sign > 0 ? 'ascending' : 'descending'; });
  };

  const makeList = table => {
    const more = main.querySelector('a[rel=next]'); // sorting one page of several would mislead
    const length = table.tBodies[0].rows.length;
    if (length > 10) table.createCaption().textContent = main.dataset.countText.replace('#', length + (more ? '+' : ''));
    if (more || length < 2) return;
    headsOf(table).forEach((th, column) => {
      if (th.firstElementChild || table.querySelector(`td:nth-child(${column + 1}) :is(button, .button)`)) return;
      if ([...table.tBodies[0].rows].every(row => !row.cells[column].textContent.trim())) return;
      const button = Object.assign(document.createElement('button'), { type: 'button', className: 'sort', textContent: th.textContent });
      button.addEventListener('click', () => {
        orders.set(table.dataset.list, { column, sign: th.ariaSort === 'ascending' ? -1 : 1 });
        sort(table);
      });
      th.replaceChildren(button);
    });
    sort(table);
  };

  const countTicks = () => {
    for (const form of main.querySelectorAll('form[data-ticks]')) {
      const all = form.querySelectorAll('tbody .tick').length, n = form.querySelectorAll('tbody .tick:checked').length;
      form.dataset.ticks = form.querySelector('output').value = n;
      Object.assign(form.querySelector('.tick-all'), { disabled: !all, checked: n > 0 && n === all, indeterminate: n > 0 && n < all });
    }
  };

  const prepare = () => {
    for (const table of main.querySelectorAll('table')) {
      const names = headsOf(table).map(th => th.textContent.trim());
      const cells = [...table.querySelectorAll('tbody td, tbody th')];
      // By column, so that a value has the same place on every card.
      const long = new Set(cells.filter(c => c.textContent.trim().length > 17 || c.querySelector('form')).map(c => c.cellIndex));
      for (const cell of cells) {
        cell.toggleAttribute('data-word', /^[!-~]{1,30}( \+\d+)?$/.test(cell.textContent.trim())); // tls-server stays on one line
        if (names[cell.cellIndex]) cell.dataset.label = names[cell.cellIndex];
        cell.toggleAttribute('data-terse', cell.textContent.trim().length < 4 || /^[\d ,./]+$/.test(cell.textContent)); // it means nothing without its label
        cell.toggleAttribute('data-long', long.has(cell.cellIndex));
      }
      if (table.dataset.list) makeList(table);
      fit(table);
    }
    countTicks();
  };

  main.addEventListener('change', e => {
    if (e.target.matches('.tick-all')) for (const box of e.target.form.querySelectorAll('tbody .tick')) box.checked = e.target.checked;
    countTicks();
  });
  const fitAll = () => main.querySelectorAll('table').forEach(fit);
  addEventListener('resize', fitAll);
  addEventListener('pageshow', countTicks);
  document.addEventListener('toggle', fitAll, true);
  document.addEventListener('htmx:after:swap', prepare);
  prepare();
}
