/** Starts the page. */
import './ui/tokens.css'
import { render } from 'preact'
import { Layout } from './layout/layout.js'
import { Routes } from './routes.js'

render(
  <Layout>
    <Routes />
  </Layout>,
  document.body,
)
