// A handler that records each request, and responds as its payload says. See the type script in scripts_test.go.
import { appendFileSync, readFileSync } from "node:fs"
import http from "node:http"
import http2 from "node:http2"
import https from "node:https"
import { buffer } from "node:stream/consumers"
import { setTimeout as sleep } from "node:timers/promises"

// keeps is the keep-alive time in seconds.
const [protocol, address, keeps] = process.argv.slice(2)

async function handle(request, response) {
  if (request.url.includes("/early/") && request.headers["content-length"] > 100_000) {
    response.writeHead(413).end()
    request.resume()
    return
  }

  const body = String(await buffer(request))
  const headers = request.rawHeaders.flatMap((name, i, all) => (i % 2 ? [] : [`${name}: ${all[i + 1]}`]))
  appendFileSync("requests", JSON.stringify({ path: request.url, headers, body }) + "\n")

  const call = JSON.parse(body)
  const script = call.payload ?? call.params ?? {}
  const connection = request.stream?.session ?? request.socket
  if (script.hang) return
  if (script.wait) await sleep(script.wait * 1000)
  if (script.peer) {
    const peer = request.headers["x-peer"] ?? request.socket.remotePort
    response.end(JSON.stringify({ reply: { status: "ok", response: { peer, address } } }))
    return
  }
  if (script.raw) return connection.end(script.raw)
  if (script.drop) return connection.destroy()

  if (script.hints) response.writeEarlyHints({ link: "</a.css>; rel=preload" })
  response.writeHead(script.status ?? 204, script.headers)
  for (const part of script.parts ?? []) response.write(Buffer.from(part, "base64"))
  response.end()
  if (script.close_after) setTimeout(() => connection.destroy(), script.close_after * 1000)
}

const tls = { key: readFileSync("key.pem"), cert: readFileSync("cert.pem") }
const create = { http: http.createServer, https: https.createServer, h2: http2.createSecureServer }[protocol]
const [host, port] = address.split(":")
const server = create(tls, (request, response) => handle(request, response).catch(console.error))
if (keeps) server.keepAliveTimeout = keeps * 1000
process.on("SIGTERM", () => server.close())
server.listen(Number(port), host)
