/** Starts the page. */
import './ui/tokens.css'
import { render } from 'preact'
import { Layout } from './layout/layout.tsx'
import { Routes } from './routes.tsx'

render(
  <Layout>
    <Routes />
  </Layout>,
  document.body,
)
