// What was typed into a form survives its review, a sign-in, a passkey confirmation or an error page. It stays in this tab's
// storage, is restored only for the same user, and is never sent without them.
'use strict';

{
  const who = document.getElementById('who')?.textContent;
  const forms = () => [...document.querySelectorAll(':is(main, #overlay) form[method=post]')];
  const fieldsOf = form => [...form.querySelectorAll('input[name], textarea[name], select[name]')]
    .filter(f => !['hidden', 'password', 'file'].includes(f.type));
  const ticked = f => f.type === 'checkbox' || f.type === 'radio';
  const keyOf = f => ticked(f) ? f.name + '=' + f.value : f.name;
  // Forms in the rows of a list have the same action, and differ in a hidden name or ID.
  const nameOf = form => form.getAttribute('action') + ' ' + (form.querySelector('[type=hidden]:is([name=name], [name=id])')?.value ?? '');
  const keep = draft => sessionStorage.setItem('draft', JSON.stringify(draft));

  const kept = () => JSON.parse(sessionStorage.getItem('draft'));

  // A form can have several steps. The address of the first leads back to it, and the values of all are kept.
  const save = form => {
    if (!who || !forms().includes(form)) return;
    if (!fieldsOf(form).length) return form.dataset.passkey || sessionStorage.removeItem('draft');

    const posted = document.getElementById('main').dataset.page, earlier = kept()?.form === nameOf(form) ? kept() : null;
    const fields = fieldsOf(form).filter(f => !f.value.includes('PRIVATE KEY-----'));
    keep({
      who, form: nameOf(form),
      page: form.closest('#overlay')?.dataset.page ?? (posted ? earlier?.page ?? posted : location.pathname + location.search),
      values: { ...earlier?.values, ...Object.fromEntries(fields.map(f => [keyOf(f), ticked(f) ? f.checked : f.value])) },
    });
  };
  document.addEventListener('input', e => save(e.target.form));
  document.addEventListener('submit', e => save(e.target), true);

  const fill = (form, values) => {
    for (const f of fieldsOf(form)) {
      const property = ticked(f) ? 'checked' : 'value', value = values[keyOf(f)];
      if (value === undefined || f[property] === value) continue;
      f[property] = value;
      f.closest('details')?.setAttribute('open', '');
    }
    addEventListener('load', () => fieldsOf(form)[0]?.dispatchEvent(new Event('input', { bubbles: true })));
  };

  const offer = draft => {
    const note = document.getElementById('draft-elsewhere');
    note.firstElementChild.href = draft.page;
    note.hidden = !!draft.offered;
    if (draft.offered) sessionStorage.removeItem('draft'); else keep({ ...draft, offered: true });
  };

  // Edit on a review leads to the form with its input. So does the browser's Back.
  const draft = kept(), edit = document.getElementById('edit-request');
  const form = draft && forms().find(f => nameOf(f) === draft.form);
  const answersForm = 'page' in document.getElementById('main').dataset;
  if (draft && document.querySelector('[data-interrupts]')) {
    keep({ ...draft, interrupted: true, offered: false });
  } else if (!who || !draft) {
    // There is nothing to restore, or nobody to restore it for yet.
  } else if (draft.who !== who) {
    sessionStorage.removeItem('draft');
  } else if (edit) {
    Object.assign(edit, { href: draft.page, hidden: false });
    edit.nextElementSibling.addEventListener('click', () => sessionStorage.removeItem('draft')); // Cancel
    keep({ ...draft, reviewed: true });
  } else if (form && (draft.interrupted || draft.reviewed)) {
    fill(form, draft.values);
    document.getElementById('draft-restored').hidden = !draft.interrupted;
  } else if (draft.interrupted) {
    offer(draft);
  } else if (draft.reviewed && performance.getEntriesByType('navigation')[0]?.type === 'back_forward') {
    location.replace(draft.page); // the form was in a dialog
    keep({ ...draft, reviewed: false, interrupted: true });
  } else if (form && answersForm) {
    keep({ ...draft, values: {} }); // the page has the input, which may be a plaintext
  } else {
    sessionStorage.removeItem('draft');
  }
}
