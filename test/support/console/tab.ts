/**
 * A tab with the console in Chromium. Its test fails after a page error, a violation of the content security policy, a
 * request to another origin, or more than five clicks.
 *
 * With `PERDURE_SCREENSHOTS=1`, `check` leaves four screenshots in `dist/screenshots`: desktop and phone, light and dark.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import type { TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import type { AxeResults } from 'axe-core'
import { type Browser, type BrowserContext, chromium, type Locator, type Page } from 'playwright-core'
import { findChromium } from '../programs.ts'
import { TIMEOUT_MS } from '../timeouts.ts'
import { ended, untilCostly } from '../until.ts'

const CLICKS_MAX = 5
const SIZES = { desktop: { width: 1360, height: 860 }, phone: { width: 390, height: 844 } }
const FLAGS = ['gpu', 'quic', 'background-networking', 'component-update', 'sync'].map(
  one => `--disable-${one}`,
)
const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')

export function launchBrowser(): Promise<Browser> {
  const executablePath = findChromium()
  assert.ok(executablePath, 'install Chromium, or set CHROMIUM to the path of a browser')
  return chromium.launch({ executablePath, args: FLAGS, timeout: TIMEOUT_MS })
}

/**
 * Use it instead of `page.close()`, which asks once and then waits without a timeout: Chromium drops a request to close
 * that meets the end of a navigation (crbug.com/536385539).
 */
export async function closePage(page: Page): Promise<void> {
  await untilCostly(
    () => {
      // Only with this option does Playwright ask again.
      page.close({ runBeforeUnload: true }).catch(() => {})
      return page.isClosed() || undefined
    },
    () => page.url(),
  )
}

/** Playwright's calls that have no timeout go through `ended`, whose error has the line that hung. */
export class Tab {
  readonly page: Page
  readonly faults: string[] = []
  clicks = 0

  static async open(t: TestContext, context: BrowserContext, url: string): Promise<Tab> {
    const tab = new Tab(await ended(context.newPage()), new URL(url).origin)
    t.after(async () => {
      await closePage(tab.page)
      assert.deepEqual(tab.faults, [])
    })
    await ended(tab.page.setViewportSize(SIZES.desktop))
    await tab.page.goto(url)
    return tab
  }

  private constructor(page: Page, origin: string) {
    this.page = page
    page.setDefaultTimeout(Number(process.env.PERDURE_PAGE_TIMEOUT_MS ?? TIMEOUT_MS))
    page.on('pageerror', error => this.faults.push(error.stack ?? error.message))
    page.on('console', message => {
      if (/Content.Security.Policy/i.test(message.text())) this.faults.push(message.text())
    })
    page.on('request', request => {
      if (new URL(request.url()).origin !== origin) this.faults.push(`a request to ${request.url()}`)
    })
  }

  /** Clicks an element, or the button, link or tab of that name; within the dialog while one is open. */
  async click(target: string | RegExp | Locator): Promise<void> {
    assert.ok(++this.clicks <= CLICKS_MAX, `a task may take ${CLICKS_MAX} clicks`)
    if (typeof target !== 'string' && !(target instanceof RegExp)) return await target.click()
    const scope = this.page.locator('dialog[open], body:not(:has(dialog[open]))')
    const named = (role: 'button' | 'link' | 'tab') => scope.getByRole(role, { name: target, exact: true })
    await named('button').or(named('link')).or(named('tab')).first().click()
  }

  /** Types into the field with that label. It is no click. */
  fill(label: string | RegExp, text: string): Promise<void> {
    return this.page.getByLabel(label).last().fill(text)
  }

  /** Waits until the text is visible, and the rest of its document has arrived. */
  async shows(text: string | RegExp): Promise<void> {
    await this.page.getByText(text).filter({ visible: true }).first().waitFor()
    await this.page.waitForLoadState('domcontentloaded')
  }

  /** The next such request reaches the server, but its response does not reach the page. */
  async loseResponse(url: RegExp): Promise<void> {
    let isLost = false
    await this.page.route(url, async route => {
      if (isLost) return route.fallback()
      isLost = true
      await route.fetch()
      return route.abort()
    })
  }

  /** Checks what is shown: Axe finds nothing serious, and a phone need not scroll sideways. */
  check(name: string): Promise<void> {
    return ended(this.#check(name))
  }

  async #check(name: string): Promise<void> {
    const { page } = this
    if (process.env.PERDURE_SCREENSHOTS) await this.#screenshots(name)
    await page.evaluate(`window.axe || ${`(() => {${AXE}\n})()`}`)
    const { violations } = await page.evaluate<AxeResults>("axe.run({ resultTypes: ['violations'] })")
    const serious = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical')
    assert.deepEqual(
      serious.flatMap(({ id, nodes }) => nodes.map(node => `${id}: ${node.html}\n${node.failureSummary}`)),
      [],
    )
    await page.setViewportSize(SIZES.phone)
    assert.equal(
      await page.evaluate('document.documentElement.scrollWidth - document.documentElement.clientWidth'),
      0,
    )
    await page.setViewportSize(SIZES.desktop)
  }

  async #screenshots(name: string): Promise<void> {
    for (const size of ['phone', 'desktop'] as const)
      for (const colorScheme of ['dark', 'light'] as const) {
        await this.page.setViewportSize(SIZES[size])
        await this.page.emulateMedia({ colorScheme })
        const file = new URL(
          `../../../dist/screenshots/console-${name}-${size}-${colorScheme}.png`,
          import.meta.url,
        )
        await this.page.screenshot({ path: fileURLToPath(file), fullPage: true })
      }
  }
}
