FROM node:26 AS dependencies
WORKDIR /app
COPY package*.json perdure-*.tgz ./
RUN npm install --omit=dev

FROM node:26-slim
WORKDIR /app
COPY --from=dependencies /app/node_modules node_modules
COPY . .
RUN install -d -o node -m 700 /data
# A published port reaches the API only if the API listens on all addresses of the container.
ENV NODE_ENV=production PERDURE_PATH=/data/app HOST=0.0.0.0 PORT=3000
USER node
VOLUME /data
EXPOSE 3000
HEALTHCHECK --interval=5s --start-period=60s CMD ["node", "-e", "fetch(`http://127.0.0.1:${process.env.PORT}/readyz`).then(r => process.exit(r.ok ? 0 : 1))"]
# Without a shell or npm in between, so that SIGTERM reaches the service.
CMD ["node", "src/main.ts"]
