extension StatusPage {
    static let script = #"""
        'use strict';
        const DAY = 86400, ROWS = 25, LOG_LINES = 8, OPEN_HOSTS = 6;
        // What the viewer has chosen, and the last answers.
        const state = {order: {}, rows: ROWS, wholeLog: false, opened: new Map(), overview: null, listing: null};

        // Every text becomes a text node, so a name can never be markup.
        function make(tag, kind, ...parts) {
          const element = document.createElement(tag);
          if (kind) element.className = kind;
          element.append(...parts.filter(part => part != null && part !== false));
          return element;
        }
        function size(bytes) {
          const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
          let index = 0;
          for (; bytes >= 1024 && index < 5; index++) bytes /= 1024;
          return (bytes >= 99.5 || !index ? Math.round(bytes) : +bytes.toFixed(1)) + ' ' + units[index];
        }
        // The raw bytes for each stored byte.
        function rate(pool) { return pool.size / (pool.data_shards || 1); }
        function redundancy(pool) {
          return pool.data_shards ? `${pool.data_shards}+${pool.size - pool.data_shards} shards` : pool.size;
        }
        function duration(seconds) {
          const units = [['year', 365 * DAY], ['month', 30 * DAY], ['day', DAY], ['hour', 3600], ['minute', 60]];
          const [name, length] = units.find(([, length]) => seconds >= 2 * length) || ['second', 1];
          return plural(Math.round(seconds / length), name);
        }
        const count = number => Math.round(number).toLocaleString('en');
        const plural = (number, word) => count(number) + ' ' + word + (number == 1 ? '' : 's');
        const date = time => new Date(time).toLocaleString([], {dateStyle: 'medium', timeStyle: 'short'});
        const tone = severity => ({HEALTH_ERR: 'bad', HEALTH_WARN: 'warn'})[severity] || '';
        const sum = (items, value) => items.reduce((total, item) => total + value(item), 0);
        const fact = (value, name) => make('div', 'fact', make('b', '', value), make('span', '', name));
        const title = (left, right) => make('div', 'title', make('span', '', left), right);
        function bar(share, kind = share >= 0.95 ? 'bad' : share >= 0.85 ? 'warn' : '') {
          const fill = make('i');
          fill.style.width = Math.min(100, 100 * (share || 0)) + '%';
          return make('div', 'bar ' + kind, fill);
        }
        function button(text, action) {
          const element = make('button', '', text);
          element.onclick = () => { action(); draw(); };
          return element;
        }
        // A column has a title, a value to sort by, and a cell.
        function table(name, columns, items, first, limit = Infinity) {
          const chosen = state.order[name] in columns ? state.order[name] : first, value = columns[chosen][1];
          const rows = [...items].sort((a, b) => chosen ? value(b) - value(a) : value(a) < value(b) ? -1 : 1);
          const head = columns.map(([text], index) => {
            const cell = make('th', index == chosen ? 'chosen' : '', text);
            cell.onclick = () => { state.order[name] = index; draw(); };
            return cell;
          });
          const body = rows.slice(0, limit).map(item => make('tr', '', ...columns.map(c => make('td', '', c[2](item)))));
          return make('div', 'card', make('table', '', make('tr', '', ...head), ...body));
        }

        function header(o, details) {
          const words = {HEALTH_OK: 'All is well', HEALTH_WARN: 'Needs attention', HEALTH_ERR: 'Data is at risk'};
          const name = details.name || 'cluster ' + o.fsid.slice(0, 8), p = o.pgmap;
          document.title = `${name} · ${words[o.health.status]} · Nacre`;
          // Pools share their OSDs, so their free space must not be added up.
          const pool = [...details.pools].sort((a, b) => b.stored - a.stored)[0], growth = details.growth_per_day;
          const days = pool && growth > 0 ? pool.available * rate(pool) / growth : Infinity;
          const forecast = growth == null ? fact('–', 'no forecast yet')
            : days > 3650 ? fact('No growth', 'that would fill it')
            : fact(duration(days * DAY), `until full, at ${size(growth / rate(pool))} a day`);
          const monitors = o.monitors.filter(monitor => monitor.is_here !== false).length;
          return [make('div', 'quiet', [name, ...details.versions].join(' · ')),
            make('header', tone(o.health.status), make('h1', '', make('i', 'dot'), words[o.health.status]),
              pool && fact(size(pool.available), `can still be stored in ${pool.name}`), forecast,
              fact(size(p.write_bytes_sec || 0) + '/s', count(p.write_op_per_sec || 0) + ' writes/s'),
              fact(size(p.read_bytes_sec || 0) + '/s', count(p.read_op_per_sec || 0) + ' reads/s'),
              fact(`${o.osdmap.num_up_osds} of ${o.osdmap.num_osds}`, 'OSDs up'),
              fact(`${monitors} of ${o.monitors.length}`, 'monitors'),
              fact(`${o.gateways.num_gateways - o.gateways.num_refused - o.gateways.num_silent} of `
                + o.gateways.num_gateways, 'gateways'))];
        }

        function checks(o) {
          const found = Object.entries(o.health.checks).filter(([, check]) => !check.muted);
          const down = o.hosts.flatMap(host => host.osds).filter(osd => !osd.up && osd.in).map(osd => 'osd.' + osd.id);
          const rank = ([name, check]) => (check.severity == 'HEALTH_ERR' ? 0 : 2) + name.startsWith('PG_');
          return found.sort((a, b) => rank(a) - rank(b)).map(([name, check]) => {
            // The cause says more than a list of placement groups.
            const lines = name == 'PG_AVAILABILITY' ? o.pgmap.waiting.map(w => `${plural(w.count, 'PG')}: ${w.reason}`)
              : name == 'PG_DEGRADED' && down.length ? [`Cause: ${plural(down.length, 'OSD')} down: ${down.slice(0, 8).join(', ')}`]
              : check.detail.map(detail => detail.message);
            return make('div', 'check ' + tone(check.severity),
              title(make('b', '', check.summary.message), make('span', 'quiet', name)),
              ...lines.slice(0, 3).map(line => make('div', 'quiet', line)),
              lines.length > 3 && make('div', 'quiet', `and ${count(lines.length - 3)} more`),
              check.advice && make('div', '', 'Advice: ',
                ...check.advice.split('`').map((part, index) => index % 2 ? make('code', '', part) : part)));
          });
        }

        function recovery({pgmap: p}, details) {
          const left = p.degraded_objects + p.misplaced_objects;
          if (!left) return [];
          const done = 1 - left / Math.max(left, details.recovery_peak || 0);
          const pace = p.recovering_bytes_per_sec < 1 ? 'no data is moving now' : size(p.recovering_bytes_per_sec) + '/s'
            + (p.recovery_seconds_left ? `, about ${duration(p.recovery_seconds_left)} left` : '');
          return [make('div', 'check busy', title(make('b', '', `Recovery: ${Math.floor(100 * done)} %`), pace),
            bar(done, ''), make('div', 'quiet',
              `${count(p.degraded_objects)} copies are missing, and ${count(p.misplaced_objects)} are misplaced`))];
        }

        // A series has a name and a field of the samples. A gap in the samples is a gap in the line.
        function graph(o, history, name, format, series) {
          const namespace = 'http://www.w3.org/2000/svg', picture = document.createElementNS(namespace, 'svg');
          picture.setAttribute('viewBox', '0 -2 1000 104');
          picture.setAttribute('preserveAspectRatio', 'none');
          const top = Math.max(0, ...series.flatMap(([, field]) => history.map(sample => sample[field])));
          const kinds = ['first', 'second', 'third'];
          series.forEach(([, field], index) => {
            const line = document.createElementNS(namespace, 'path');
            line.setAttribute('class', kinds[index]);
            line.setAttribute('d', history.map((sample, at) => {
              const point = `${1000 - 1000 * (o.time - sample.time) / DAY},${100 - 100 * sample[field] / (top || 1)}`;
              return at && sample.time - history[at - 1].time < 900 ? 'L' + point : `M${point}h0`;
            }).join(''));
            picture.append(line);
          });
          const legend = series.map(([text], index) => make('span', kinds[index], text + ' '));
          return make('div', 'card', title(name, make('span', 'quiet', 'up to ' + format(top))), picture,
            make('div', 'title quiet', make('span', '', '24 hours ago'), make('span', '', ...legend), 'now'));
        }
        function graphs(o, {history}) {
          if (!history.length) return [make('p', 'quiet', 'The first sample is taken within five minutes.')];
          return [make('div', 'grid',
            graph(o, history, 'Throughput', bytes => size(bytes) + '/s',
              [['writes', 'write_bytes_sec'], ['reads', 'read_bytes_sec'], ['recovery', 'recovering_bytes_sec']]),
            graph(o, history, 'Requests', number => count(number) + '/s',
              [['writes', 'write_op_per_sec'], ['reads', 'read_op_per_sec']]),
            graph(o, history, 'Stored', size, [['all copies', 'bytes_used']]))];
        }

        function pools(o, details) {
          const share = pool => pool.stored / (pool.stored + pool.available || 1);
          const column = (name, key) => [name, p => p[key] || 0, p => p[key] == null ? '–' : size(p[key])];
          const compression = details.pools.some(p => p.saved_bytes != null)
            ? [column('Saved in all copies', 'saved_bytes'), column('To compress', 'pending_bytes')] : [];
          return [table('pools', [['Pool', p => p.name, p => p.name], ['Copies', rate, redundancy],
            ['PGs', p => p.pg_num, p => p.pg_num], ['Stored', p => p.stored, p => size(p.stored)],
            ['Can still store', p => p.available, p => size(p.available)], ['Full', share, p => bar(share(p))],
            ...compression], details.pools, 3)];
        }

        function trouble(osd) {
          const disk = osd.disk || {};
          if (!osd.up) return ['bad', disk.state == 'failed' ? 'disk failed' : 'down'];
          if (disk.smart_passed === false) return ['bad', 'expects to fail'];
          if (disk.media_errors) return ['warn', plural(disk.media_errors, 'media error')];
          if (disk.wear_percent >= 90) return ['warn', disk.wear_percent + ' % worn'];
          return osd.slow ? ['warn', 'slow'] : osd.in ? null : ['warn', 'out'];
        }
        function disk(osd) {
          const known = osd.disk || {}, problem = trouble(osd);
          const traits = [known.device, known.device_class, known.encrypted && 'encrypted'].filter(Boolean).join(' · ');
          const element = make('div', 'disk',
            title(make('span', '', `osd.${osd.id} `, make('span', 'quiet', traits)),
              make('span', '', problem && make('b', problem[0], problem[1] + ' '),
                osd.up && `${size(osd.bytes_used)} of ${size(osd.bytes)}`)),
            osd.up ? bar(osd.bytes_used / osd.bytes) : bar(1, 'bad'));
          element.title = [known.model, known.serial, osd.up && osd.commit_ms + ' ms for a write', osd.slow,
            known.wear_percent != null && known.wear_percent + ' % worn'].filter(Boolean).join(', ');
          return element;
        }
        // In a large cluster, a host shows only its disks with problems until it is opened.
        function hosts(o) {
          const sorted = [...o.hosts].sort((a, b) => b.osds.some(trouble) - a.osds.some(trouble));
          return [make('div', 'grid', ...sorted.map(host => {
            const isOpen = state.opened.get(host.name) ?? (o.hosts.length <= OPEN_HOSTS && host.osds.length <= 8);
            const [used, total] = [sum(host.osds, osd => osd.bytes_used), sum(host.osds, osd => osd.bytes)];
            const isDown = !host.osds.some(osd => osd.up);
            const summary = make('summary', '', title(host.name || 'in no host', isDown ? make('b', 'bad', 'down')
              : make('span', 'quiet', `${count(100 * used / total || 0)} % of ${size(total)}`)),
            !isOpen && !isDown && bar(used / total));
            summary.onclick = () => { state.opened.set(host.name, !isOpen); draw(); };
            return make('div', 'card', summary, ...host.osds.filter(osd => isOpen || !isDown && trouble(osd)).map(disk));
          }))];
        }

        function images(o) {
          const all = new Map((state.listing?.images || []).map(image => [image.image, image]));
          for (const load of o.images) all.set(load.image, {...all.get(load.image), ...load});
          const found = [...all.values()].filter(image => image.image.toLowerCase().includes(filter.value.toLowerCase()));
          const notes = (state.listing?.problems || []).map(line => make('p', 'quiet', line));
          if (!found.length) return [make('p', 'quiet', state.listing ? 'No images.' : 'Listing the images…'), ...notes];
          const column = (text, field, format) => [text, i => i[field] ?? -1, i => i[field] == null ? '' : format(i[field], i)];
          return [table('images', [['Image', i => i.image, i => i.image + (i.is_clone ? ' (clone)' : '')],
            column('Size', 'size', size), column('Snapshots', 'snapshots', count),
            column('Last snapshot', 'last_snapshot', time => duration(Math.max(0, o.time - time)) + ' ago'),
            column('Writes/s', 'write_op_per_sec', count), column('Reads/s', 'read_op_per_sec', count),
            column('Write ms', 'write_ms', ms => ms.toFixed(1)), column('Read ms', 'read_ms', ms => ms.toFixed(1)),
            column('Slowest in 10 minutes', 'slowest_ms', (ms, i) => ms ? `${count(ms)} ms, ${i.slowest_cause}` : '')],
          found, 4, state.rows),
          found.length > state.rows && button(`Show more of ${count(found.length)}`, () => { state.rows *= 4; }), ...notes];
        }

        function log(o) {
          const lines = [...o.log].reverse(), tones = {'[ERR]': 'bad', '[WRN]': 'warn'};
          return [make('div', 'card log', ...lines.slice(0, state.wholeLog ? Infinity : LOG_LINES).map(line =>
            make('div', '', make('time', '', date(line.stamp)), make('span', tones[line.priority], line.message)))),
          !state.wholeLog && lines.length > LOG_LINES && button('Show more', () => { state.wholeLog = true; })];
        }

        // The filter is not redrawn, so that it keeps the focus.
        const filter = make('input'), notice = make('div');
        filter.placeholder = 'Filter by name';
        filter.oninput = () => draw();
        const sections = [[null, (o, details) => [...header(o, details), ...checks(o), ...recovery(o, details)]],
          ['The last day', graphs], ['Pools', pools], ['Hosts and disks', hosts], ['Images', images], ['Log', log],
        ].map(([heading, content]) => ({heading, content, element: make('div')}));
        const page = document.getElementById('page');
        page.prepend(notice);

        function draw() {
          const o = state.overview;
          if (!o) return;
          if (!filter.isConnected) {
            page.replaceChildren(notice, ...sections.flatMap(({heading, content, element}) =>
              [heading && make('h2', '', heading), content == images && filter, element].filter(Boolean)));
          }
          const details = o.details || {pools: [], history: [], versions: []};
          for (const {content, element} of sections) element.replaceChildren(...content(o, details).filter(Boolean));
        }
        async function poll(path, seconds, use, fail) {
          try {
            const response = await fetch(path, {cache: 'no-store'});
            if (!response.ok) throw new Error((await response.text()).trim());
            use(await response.json());
          } catch (error) {
            fail(error.message);
          }
          draw();
          setTimeout(() => poll(path, seconds, use, fail), 1000 * seconds);
        }
        poll('overview.json', 2, answer => { state.overview = answer; notice.replaceChildren(); },
          reason => notice.replaceChildren(make('div', 'check bad', 'No answer: ' + reason)));
        poll('images.json', 30, answer => { state.listing = answer; },
          reason => { state.listing = {images: state.listing?.images, problems: [reason]}; });
        """#
}
