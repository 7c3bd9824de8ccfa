// Places a visible signature on a picture of a PDF's page. The field rect holds the position, in points from the lower left of the
// page as it is displayed; the box only shows and edits it, so the position can still be typed if the page cannot be drawn.
'use strict';

{
  const byID = id => document.getElementById(id);
  const form = byID('sign-form'), file = byID('file'), wanted = byID('visible'), fields = byID('placing');
  const pageNumber = byID('page'), rect = byID('rect'), sheet = byID('sheet'), box = byID('box');
  const smallest = { width: 40, height: 15 }, usual = { width: 200, height: 60 }, margin = 36, step = 5; // in points
  const largestFile = 256 << 20, pixelsAcross = 1400;

  let task = null; // of pdf.js, which reads the chosen file
  let page = null; // the size of the page that is shown, in points
  let newest = 0; // counts drawings, so that a slow one cannot replace a later one

  const clamp = (value, low, high) => Math.max(low, Math.min(high, value));

  const readPlace = () => {
    const corners = rect.value.split(',').map(Number);
    const [left, bottom, right, top] = corners;
    const isBox = corners.length === 4 && left < right && bottom < top;
    return isBox ? { left, bottom, width: right - left, height: top - bottom } : null;
  };

  const showBox = () => {
    const place = readPlace();
    box.hidden = !place || !page || fields.hidden;
    if (box.hidden) return;

    box.style.left = `${100 * place.left / page.width}%`;
    box.style.bottom = `${100 * place.bottom / page.height}%`;
    box.style.width = `${100 * place.width / page.width}%`;
    box.style.height = `${100 * place.height / page.height}%`;
    showText();
  };

  // showText previews the lines that package formats/pdf writes. The server adds the name of the certificate, and the real time.
  const showText = () => {
    const requester = box.dataset.requester, name = byID('name').value.trim() || requester;
    const lines = [
      `Digitally signed by ${name}`, name !== requester && `Requested by ${requester}`,
      new Date().toISOString().replace(/T(.{8}).*/, ' $1 UTC'), byID('reason').value.trim(), byID('location').value.trim(),
    ].filter(Boolean);

    const svg = box.querySelector('svg'), lineHeight = 12;
    svg.replaceChildren(...lines.map((line, i) => {
      const text = document.createElementNS(svg.namespaceURI, 'text');
      text.setAttribute('y', lineHeight * (i + .8));
      text.textContent = line;
      return text;
    }));
    svg.setAttribute('viewBox', `0 0 ${Math.max(1, svg.getBBox().width)} ${lineHeight * lines.length}`);
  };

  const showPicture = () => {
    const [chosen] = byID('picture').files, image = box.querySelector('img'), reader = new FileReader();
    image.hidden = !chosen || chosen.size > byID('picture').dataset.most;
    reader.onload = () => { image.src = reader.result; };
    if (!image.hidden) reader.readAsDataURL(chosen);
  };

  // setPlace keeps the box on the page.
  const setPlace = place => {
    const width = clamp(place.width, smallest.width, page.width), height = clamp(place.height, smallest.height, page.height);
    const left = clamp(place.left, 0, page.width - width), bottom = clamp(place.bottom, 0, page.height - height);
    rect.value = [left, bottom, left + width, bottom + height].map(Math.round).join(',');
    byID('placed').textContent = rect.value;
    showBox();
  };

  // The console's content policy allows neither workers nor WebAssembly, so pdf.js runs in the page. It appends a file's name to
  // wasmUrl, which the fragment swallows: the one decoder that we ship is that for scans in black and white.
  const open = async chosen => {
    if (chosen.size > largestFile) throw new Error('the file is too large to draw');
    const [pdfjs] = await Promise.all([import(sheet.dataset.pdfjs), import(sheet.dataset.worker)]);
    return pdfjs.getDocument({
      data: await chosen.arrayBuffer(), useWasm: false, wasmUrl: `${sheet.dataset.decoder}#/`, disableWorkerRendering: true,
      verbosity: pdfjs.VerbosityLevel.ERRORS,
    });
  };

  const draw = async () => {
    task ??= open(file.files[0]);
    const pdf = await (await task).promise;
    const number = clamp(Math.round(pageNumber.valueAsNumber) || 1, 1, pdf.numPages);
    const source = await pdf.getPage(number);

    const [left, bottom, right, top] = source.view;
    const turned = source.rotate % 180 !== 0;
    const size = { width: turned ? top - bottom : right - left, height: turned ? right - left : top - bottom };

    const natural = source.getViewport({ scale: 1 });
    const viewport = source.getViewport({ scale: pixelsAcross / Math.max(natural.width, natural.height) });
    const canvas = Object.assign(document.createElement('canvas'), { width: viewport.width, height: viewport.height });
    await source.render({ canvas, viewport }).promise;
    return { canvas, size, number, pages: pdf.numPages };
  };

  const showPage = async () => {
    const turn = ++newest;
    sheet.ariaBusy = 'true';
    const drawn = await draw().catch(() => null);
    if (turn !== newest) return;

    sheet.ariaBusy = 'false';
    sheet.hidden = !drawn;
    byID('not-drawn').hidden = !!drawn || fields.hidden;
    byID('more-placing').open ||= !drawn; // it has the position
    page = drawn?.size;
    if (!drawn) return;

    sheet.querySelector('canvas').replaceWith(drawn.canvas);
    pageNumber.max = drawn.pages; // the browser refuses a greater number
    sheet.dataset.page = drawn.number;
    byID('pages').textContent = `/ ${drawn.pages}`;
    setPlace(readPlace() ?? { ...usual, left: page.width - usual.width - margin, bottom: margin });
  };

  // offer shows what applies to the chosen file. Disabled fields are not sent.
  const offer = async () => {
    const isPDF = await file.files[0]?.slice(0, 5).text() === '%PDF-';
    const embeds = isPDF && !byID('separate').checked;
    byID('for-pdf').hidden = !embeds;
    fields.hidden = fields.disabled = !embeds || !wanted.checked;
    if (isPDF) await showPage();
  };

  file.addEventListener('change', () => {
    task?.then(previous => previous.destroy(), () => {});
    task = page = null;
    newest++;
    sheet.hidden = true;
    pageNumber.value = 1;
    pageNumber.removeAttribute('max');
    offer();
  });
  wanted.addEventListener('change', offer);
  byID('separate').addEventListener('change', offer);
  pageNumber.addEventListener('input', () => pageNumber.value && showPage());
  fields.addEventListener('input', showBox);
  byID('picture').addEventListener('change', showPicture);
  rect.addEventListener('invalid', () => { byID('more-placing').open = true; });

  const pointAt = e => {
    const shown = sheet.getBoundingClientRect();
    return {
      x: clamp((e.clientX - shown.left) / shown.width, 0, 1) * page.width,
      y: clamp((shown.bottom - e.clientY) / shown.height, 0, 1) * page.height,
    };
  };

  const between = (a, b) => ({
    left: Math.min(a.x, b.x), bottom: Math.min(a.y, b.y), width: Math.abs(a.x - b.x), height: Math.abs(a.y - b.y),
  });

  // A drag moves the box, resizes it by its corner, or draws a new one. A click on the page brings the box there.
  let drag = null;
  sheet.addEventListener('pointerdown', e => {
    if (e.button !== 0 || !page || fields.hidden) return;
    const from = pointAt(e), was = readPlace() ?? usual;
    const centred = at => ({ ...was, left: at.x - was.width / 2, bottom: at.y - was.height / 2 });
    const isClick = to => Math.hypot(to.x - from.x, to.y - from.y) < step;

    if (e.target === byID('corner')) {
      drag = to => between({ x: was.left, y: was.bottom + was.height }, to);
    } else if (box.contains(e.target)) {
      drag = to => ({ ...was, left: was.left + to.x - from.x, bottom: was.bottom + to.y - from.y });
    } else {
      drag = to => isClick(to) ? centred(from) : between(from, to);
    }
    sheet.setPointerCapture(e.pointerId);
    e.preventDefault();
  });
  sheet.addEventListener('pointermove', e => drag && setPlace(drag(pointAt(e))));
  sheet.addEventListener('pointercancel', () => { drag = null; });
  sheet.addEventListener('pointerup', e => {
    if (!drag) return;
    setPlace(drag(pointAt(e)));
    drag = null;
    box.focus({ preventScroll: true });
  });

  const arrows = { ArrowLeft: [-step, 0], ArrowRight: [step, 0], ArrowDown: [0, -step], ArrowUp: [0, step] };
  box.addEventListener('keydown', e => {
    if (!arrows[e.key] || e.altKey || e.ctrlKey || e.metaKey) return;
    e.preventDefault();
    const [x, y] = arrows[e.key], was = readPlace();
    if (!e.shiftKey) return setPlace({ ...was, left: was.left + x, bottom: was.bottom + y });

    // The upper left corner stays, as when the box is resized with the mouse.
    const height = Math.max(smallest.height, was.height - y);
    setPlace({ left: was.left, bottom: was.bottom + was.height - height, width: was.width + x, height });
  });

  offer(); // the browser may have restored the form
}
