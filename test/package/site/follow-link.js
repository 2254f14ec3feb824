// Runs in the browser. The site opens a link without a new document, which is much quicker.

/** Resolves when the page behind the link has replaced the current one, with the heading of its file. */
globalThis.followLink = async (url) => {
  const html = await (await fetch(url)).text();
  const headingIn = (page) => page.querySelector("h1")?.textContent;
  const expected = headingIn(new DOMParser().parseFromString(html, "text/html"));
  const link = Object.assign(document.createElement("a"), { href: url });
  document.body.append(link);
  link.click();
  link.remove();
  const giveUpAt = performance.now() + 20_000;
  while (headingIn(document) !== expected) {
    if (performance.now() > giveUpAt)
      throw new Error(`${url} shows "${headingIn(document)}", and its file has "${expected}"`);
    await new Promise(requestAnimationFrame);
  }
};

/** Whether the page or one of its tables must be moved sideways to be read. */
globalThis.hasWidePart = () =>
  [document.documentElement, ...document.querySelectorAll(".vp-doc table")].some(
    (part) => part.scrollWidth > part.clientWidth + 1,
  );
