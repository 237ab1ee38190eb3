// One of the screens of BenchmarkLongControlRoom. It prints when it shows each fault.
import { run, step } from './page.mjs'

await run(async page => {
  await page.getByRole('button', { name: 'Enrol this screen' }).click()
  await page.locator('.unit', { hasText: 'fault-0' }).waitFor()
  await page.evaluate(() => {
    window.shown = {}
    new MutationObserver(() => {
      for (const row of document.querySelectorAll('.unit')) {
        const name = row.textContent.match(/fault-\d/)?.[0]
        if (name && row.textContent.includes('Holding')) shown[name] ??= Date.now()
      }
    }).observe(document.body, { subtree: true, childList: true, characterData: true })
  })
  await step('measure')
  console.log(JSON.stringify(await page.evaluate(() => shown)))
})
