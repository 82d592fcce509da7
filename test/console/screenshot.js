// Takes the README's screenshot from the running Docker Compose lab. Run it with "make screenshot".
import { launchBrowser } from "./fixture.js";
import { details, diagram, row, see } from "./locators.js";

const server = `http://127.0.0.1:${process.env.LAB_API_PORT || 8443}`;
const file = process.argv[2];

const browser = await launchBrowser();
try {
  const page = await browser.newPage({ viewport: { width: 1400, height: 800 } });
  await page.goto(`${server}/#/vpcs/site/topology?select=Tier/www`);
  await see(diagram(page), "2 healthy");
  // "make lab-up" has fetched pages through the load balancer.
  await see(row(details(page), "tcp 80 from anywhere"), /\d+ connections/);
  // The statuses make some cards taller after the first layout.
  await page.getByRole("button", { name: "Fit View" }).click();
  await page.mouse.move(0, 0);
  await page.screenshot({ path: file });
} finally {
  await browser.close();
}
