# The image shop:1.0.0 of both web-worker.yaml files. Copy this file into your application as Dockerfile, and list
# node_modules, data and .env in .dockerignore. Install dcache from a tarball inside the application's directory:
#
#   npm install ./dcache-*.tgz
#   docker build -t shop:1.0.0 .
FROM node:24-slim
ENV NODE_ENV=production DCACHE_DATA_DIR=/data
WORKDIR /app
COPY package.json package-lock.json dcache-*.tgz ./
RUN npm ci --omit=dev && install -d -o node -g node /data
COPY . .
USER node
EXPOSE 3000
# Neither npx nor the shell form of CMD: they do not forward SIGTERM.
CMD ["node_modules/.bin/dcache", "run", "--", "npm", "start"]
