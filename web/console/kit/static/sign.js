// Signs without leaving the page, so that the page can say what was downloaded. The form works without this too.
'use strict';

{
  const byID = id => document.getElementById(id), form = byID('sign-form'), input = byID('file');
  const show = shown => { for (const id of ['signing', 'signed', 'not-signed']) byID(id).hidden = id !== shown; };
  const ledger = byID('entry')?.href;
  const inMemory = 256 << 20; // a larger file is left to the browser's own download

  const refuse = text => {
    byID('not-signed').textContent = text;
    show('not-signed');
  };

  // The page that checks a file takes none of the choices for signing.
  let checks = false;
  byID('do-check').hidden = false;
  form.addEventListener('formdata', ({ formData }) => {
    const choices = [...formData.keys()].filter(name => name !== 'form_token' && name !== 'file');
    if (checks) for (const name of choices) formData.delete(name);
  });

  form.addEventListener('submit', async e => {
    checks = e.submitter?.id === 'do-check';
    if (checks) return;

    const tooLarge = [...form.querySelectorAll('[data-most]:enabled')].find(field => field.files[0]?.size > field.dataset.most);
    if (tooLarge) {
      e.preventDefault();
      return refuse(tooLarge.dataset.tooLarge);
    }

    const [file] = input.files;
    if (file.size > inMemory) return;
    e.preventDefault();
    byID('do-sign').disabled = true;
    show('signing');
    try {
      const answer = await fetch(form.action, { method: 'POST', body: new FormData(form), headers: { 'HX-Request-Type': 'partial' } });
      if (answer.status === 422) return refuse(await answer.text());
      if (answer.status >= 500) return refuse(byID('not-signed').dataset.failed);
      if (!answer.headers.has('Chancery-Entry')) return form.submit(); // nothing was signed; the server's page says why
      const ending = answer.headers.get('Chancery-Ending') ?? '', name = file.name + ending;
      Object.assign(document.createElement('a'), { href: URL.createObjectURL(await answer.blob()), download: name }).click();
      byID('signed').querySelector('b').textContent = name;
      byID('detached').hidden = !ending;
      if (ledger) byID('entry').href = ledger + '/' + answer.headers.get('Chancery-Entry');
      show('signed');
    } catch {
      refuse(byID('not-signed').dataset.failed);
    } finally {
      byID('do-sign').disabled = false;
    }
  });
}
