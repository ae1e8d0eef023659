// Certificates for nodes and proxies on loopback, and requests that trust them.
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";

/** Creates a CA and one certificate. Returns them, the flags of a node, and a `fetch` that sends `token`. */
export function createCertificates(directory, token) {
  const openssl = (line) => execFileSync("openssl", line.split(" "), { cwd: directory, stdio: "pipe" });
  const create = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90";
  const extensions = "-addext subjectAltName=IP:127.0.0.1,DNS:localhost -addext basicConstraints=CA:FALSE";
  openssl(`${create} -subj /CN=ca -keyout ca.key -out ca.pem`);
  openssl(`${create} -subj /CN=node -keyout node.key -out node.pem -CA ca.pem -CAkey ca.key ${extensions}`);
  const files = ["node.pem", "node.key", "ca.pem"].map((name) => join(directory, name));
  const [cert, key, ca] = files.map((file) => readFileSync(file));
  const send = (url, { body, headers, ...options } = {}) => {
    const all = { ...options, ca, headers: { "content-type": "application/json", ...headers, authorization: `Bearer ${token}` } };
    return new Promise((resolve, reject) => {
      const respond = (response) => resolve(buffer(response).then((bytes) => new Response(bytes, { status: response.statusCode })));
      request(url, all, respond).on("error", reject).end(body);
    });
  };
  return { cert, key, send, flags: ["--tls-cert", files[0], "--tls-key", files[1], "--tls-ca", files[2]] };
}
