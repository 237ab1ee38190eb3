// The words beside a trend claim only the values and the time that were recorded.
import { run, step } from './page.mjs'

await run(async page => {
  const spark = name => page.locator('.key', { hasText: name }).locator('.spark')
  await spark('single').getByText('no trend').waitFor()
  await spark('steady')
    .getByText(/^last \d+ s$/)
    .waitFor()
  await spark('wave').getByText('last 10 min').waitFor()

  await page.getByRole('link', { name: 'sparse', exact: true }).click()
  const caption = text => page.locator('.legend').getByText(text).waitFor()
  await caption(/single no trend, no value now$/)
  await caption(/steady constant at 5 bar for \d+ s$/)
  await caption(/nearly 5 bar in \d+ s, now 5 bar$/)
  await caption(/wave [\d.]+ to [\d.]+ m, now 5 m$/)

  // The value during a gap is not known.
  await step('lose')
  await caption(/steady 5 bar in \d+ s, no value now$/)
  await step('regain')
  await caption(/steady 5 bar in \d+ (s|min), now 5 bar$/)
})
