// For BenchmarkLongCommands. It prints the milliseconds from a reload of each page until the page shows its data.
import { run } from './page.mjs'

const pages = {
  plant: 'line-0',
  'unit/line-0': 'tag-0',
  devices: 'module-0',
  alarms: 'module-',
  journal: 'line-',
  machines: 'machine',
}

await run(async page => {
  await page.locator('.unit').first().waitFor()
  const [, site] = (await page.getByRole('link', { name: 'Journal' }).first().getAttribute('href')).split('/')
  const times = {}
  for (const [view, text] of Object.entries(pages)) {
    await page.evaluate(hash => history.replaceState(null, '', hash), `#/${site}/${view}`)
    const began = Date.now()
    await page.reload({ waitUntil: 'commit' })
    await page.waitForFunction(text => document.querySelector('main')?.textContent.includes(text), text)
    times[view] = Date.now() - began
  }
  console.log(JSON.stringify(times))
})
