FROM node:24-slim
WORKDIR /app
# The file that `npm pack` makes in the checkout.
COPY perdure-*.tgz ./
RUN npm init --yes && npm pkg set type=module && npm install ./perdure-*.tgz xstate@~5.33.3 && install -d -o node -m 700 /data
COPY service.ts ./
ENV NODE_ENV=production PERDURE_PATH=/data/orders HOST=0.0.0.0
USER node
VOLUME /data
EXPOSE 9464
HEALTHCHECK --interval=5s --start-period=60s CMD ["node", "-e", "fetch(`http://127.0.0.1:${process.env.PORT ?? 9464}/readyz`).then(r => process.exit(r.ok ? 0 : 1))"]
# Without a shell or npm in between, so that SIGTERM reaches the service.
CMD ["node", "service.ts"]
