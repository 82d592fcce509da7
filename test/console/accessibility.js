// Checks the accessibility of a view with axe-core.
import axe from "axe-core";

const options = {
  preload: false, // only the rules for media and for the screen's orientation need it
  resultTypes: ["violations"],
  rules: { "label-content-name-mismatch": { enabled: true } }, // WCAG 2.5.3
};

/** waitUntilSettled waits until the console shows no placeholder, has placed the diagram, and runs no animation. */
function waitUntilSettled(page) {
  return page.waitForFunction(
    () =>
      !/(Loading|Checking)\.\.\./.test(document.body.innerText) &&
      !document.querySelector(".unfitted") &&
      document.getAnimations().length === 0,
  );
}

/** findViolations returns a line for each serious or critical finding in the present view, in light and in dark. */
export async function findViolations(page) {
  // The Content-Security-Policy forbids a script element.
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source);
  const lines = [];
  for (const colorScheme of ["light", "dark"]) {
    await page.emulateMedia({ colorScheme });
    await waitUntilSettled(page);
    const violations = await page.evaluate(async (options) => (await window.axe.run(options)).violations, options);
    for (const { id, impact, nodes } of violations) {
      if (impact !== "serious" && impact !== "critical") continue;
      for (const node of nodes)
        lines.push(`${page.url()} (${colorScheme}): ${id}: ${node.html}: ${node.failureSummary}`);
    }
  }
  return lines;
}
