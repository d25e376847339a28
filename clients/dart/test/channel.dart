import 'dart:async';
import 'dart:convert';
import 'dart:typed_data';

import 'package:skein_client/skein_client.dart';

import 'scene.dart';

Map<String, Object?> _list(Map<String, List<String>> refs) => {
  for (final MapEntry(:key, :value) in refs.entries)
    key: {
      'metas': [
        for (final ref in value) {'phx_ref': ref},
      ],
    },
};

Object _refs(PresenceList list) => list.map(
  (key, entries) => MapEntry(key, entries.map((entry) => entry['phx_ref'])),
);

final Tests channelTests = {
  'a join without a reply is repeated, and its close is ignored':
      (scene) async {
        final room = (await scene.open(scene.client())).join('room');
        await scene.elapse(10);
        scene.socket.emit(
          'phx_close',
          null,
          joinRef: scene.socket.last('phx_leave')[0],
        );
        await scene.elapse(1);
        await scene.accept();
        expect(room.state is ChannelJoined, true);
      },
  'a closed channel names its reason': (scene) async {
    final client = await scene.open(scene.client());
    final room = client.join('room');
    await scene.accept();
    scene.socket.emit('phx_close', {
      'reason': 'deleted',
    }, joinRef: scene.socket.last('phx_join')[0]);
    final result = outcome(room.send('message', {}));
    await scene.settle();
    expect(
      [(room.state as ChannelClosed).reason, result],
      [
        'deleted',
        ['channel closed'],
      ],
    );
    expect(client.join('room').state is ChannelWaiting, true);
  },
  'a state prints its details': (_) => expect(
    const [
      ChannelWaiting(),
      ChannelWaiting({'reason': 'banned'}),
      ChannelJoining(),
      ChannelJoined(7),
      ChannelClosed('deleted'),
    ].join(' '),
    'ChannelWaiting() ChannelWaiting({reason: banned}) ChannelJoining() ChannelJoined(7) ChannelClosed(deleted)',
  ),
  'positions beyond 32 bits are counted, and since needs no load':
      (scene) async {
        const start = 0x1ffffffff;
        final since = 's:h:${start.toRadixString(36)}';
        var loads = 0;
        final room = (await scene.open(
          scene.client(),
        )).join('room', since: since, onLoad: () => loads++);
        final received = <Object?>[];
        room.messages.listen((message) => received.add(message.payload));
        await scene.accept(cursor: since);
        [start, start + 1, start + 2].forEach(scene.socket.publish);
        await scene.settle();
        expect(
          [received, loads],
          [
            [start + 1, start + 2],
            0,
          ],
        );
      },
  'binary messages arrive as bytes': (scene) async {
    final room = await scene.joined();
    scene.socket
      ..deliver(Uint8List.fromList([2, 4, 2, ...utf8.encode('roomé'), 0, 255]))
      ..emit('skein:cursor', {'cursor': 's:h:1'}, ref: 's:h:1');
    final received = <Message>[];
    room.messages.listen(received.add);
    await scene.settle();
    expect(
      [received, room.cursor],
      [
        ['Message(é, [0, 255])'],
        's:h:1',
      ],
    );
  },
  'the cursor waits until the listener has handled a message': (scene) async {
    final store = MemoryStore();
    final room = await scene.joined(store: store);
    final saved = Completer<void>();
    unawaited(() async {
      await for (final _ in room.messages) {
        await saved.future;
      }
    }());
    scene.socket.publish(1);
    await scene.settle();
    expect([room.cursor, store.has('s:h:1')], ['s:h:0', false]);
    saved.complete();
    await scene.settle();
    expect([room.cursor, store.has('s:h:1')], ['s:h:1', true]);
  },
  'a slow listener gets the rest from the history': (scene) async {
    final room = await scene.joined();
    for (var offset = 1; offset <= 9; offset++) {
      scene.socket.publish(offset, 'x' * 1024 * 1024);
    }
    await scene.elapse(5);
    expect(room.state is ChannelJoined, true);
    var received = 0;
    room.messages.listen((_) => received++);
    await scene.elapse(1);
    expect(scene.socket.payloads('phx_join').last, {
      '_skein': {
        'since': 's:h:4',
        'connections': ['c1'],
      },
    });
    await scene.accept(cursor: 's:h:4');
    scene.socket.publish(5);
    await scene.settle();
    expect(received, 5);
  },
  'the load after a gap waits for its turn, while messages continue':
      (scene) async {
        var loads = 0;
        final room = await scene.joined(onLoad: () => loads++);
        final received = <Object?>[];
        room.messages.listen((message) => received.add(message.payload));
        scene.socket.emit('m', 1, ref: 's:h:5');
        await scene.elapse(1);
        scene.socket.reply('phx_join', {
          '_skein': {'cursor': 's:h:5', 'refetch_after_ms': 5000},
        });
        scene.socket.emit('m', 2, ref: 's:h:6');
        await scene.elapse(4);
        expect([loads, received.single], [1, 2]);
        await scene.elapse(1);
        expect(loads, 2);
      },
  'only the latest call of onLoad moves the cursor': (scene) async {
    final loads = <Completer<void>>[];
    final room = (await scene.open(
      scene.client(),
    )).join('room', onLoad: () => (loads..add(Completer())).last.future);
    room.messages.listen(null);
    await scene.accept();
    scene.socket.emit('phx_error', null);
    await scene.elapse(1);
    await scene.accept(cursor: 's:h:9', recovered: false);
    for (final (load, cursor) in [(loads[0], null), (loads[1], 's:h:9')]) {
      load.complete();
      await scene.settle();
      expect(room.cursor, cursor);
    }
  },
  'invalid messages are refused at once': (scene) async {
    final room = await scene.joined();
    for (final (event, payload, key)
        in <(String, Map<String, Object?>, String?)>[
          ('', {}, null),
          ('phx_leave', {}, null),
          ('message', {}, ''),
          ('message', {}, 'ö' * 65),
          ('message', {'text': '😀'.substring(0, 1)}, null),
          ('message', {'😀'.substring(1): 1}, null),
          ('message', {'number': double.nan}, null),
          ('message', {'object': Object()}, null),
        ]) {
      expectThrows<ArgumentError>(() => room.enqueue(event, payload, key: key));
    }
    expect(scene.socket.frames.map((frame) => frame[3]), [
      'heartbeat',
      'phx_join',
    ]);
  },
  'a canceled message is not repeated, and a payload is copied': (scene) async {
    final room = await scene.joined();
    final payload = <String, Object?>{'id': 1};
    final first = room.enqueue('message', payload);
    final results = [
      outcome(first.response),
      outcome(room.send('message', payload..['id'] = 2)),
    ];
    payload['id'] = 3;
    first.cancel();
    scene.socket.emit('phx_error', null);
    await scene.elapse(1);
    await scene.accept();
    scene.socket.reply('message', 'stored');
    await scene.settle();
    expect(scene.socket.payloads('message'), [
      {'id': 1},
      {'id': 2},
      {'id': 2},
    ]);
    expect(results, [
      ['canceled'],
      ['stored'],
    ]);
  },
  'push needs a join, and reports a rejection': (scene) async {
    final room = (await scene.open(scene.client())).join('room');
    expect(room.push('position', {'x': 1}), false);
    await scene.accept();
    expect(room.push('position', {'x': 2}), true);
    scene.socket.reply('position', {'reason': 'overloaded'}, status: 'error');
    await scene.elapse(20);
    expect(scene.socket.payloads('position'), [
      {'x': 2},
    ]);
    expect(scene.errors, ['SendException: overloaded']);
  },
  'a count replaces a presence list that is too large': (scene) async {
    final room = await scene.joined();
    final events = <String>[];
    room.messages.listen((message) => events.add(message.event));
    scene.socket
      ..emit('presence_state', {
        'ada': {'metas': <Object?>[]},
      })
      ..emit('presence_count', {'count': 1200});
    await scene.settle();
    expect(room.presence.keys, <String>[]);
    expect(events, ['presence_count']);
  },
  'an invalid presence entry stops no later diff': (scene) async {
    final room = await scene.joined();
    scene.socket
      ..emit('presence_diff', {
        'joins': {
          'eve': {
            'metas': [null, 7],
          },
        },
      })
      ..emit('presence_diff', {
        'joins': _list({
          'ada': ['1'],
        }),
      })
      ..emit('presence_state', _list({}));
    expect(room.presence.keys, ['ada']);
  },
  'only the latest diffs wait for a state': (scene) async {
    final room = await scene.joined();
    for (var id = 1; id <= 300; id++) {
      scene.socket.emit('presence_diff', {
        'joins': _list({
          '$id': ['$id'],
        }),
      });
    }
    scene.socket.emit('presence_state', _list({}));
    expect([room.presence.length, room.presence.keys.last], [256, '300']);
  },
  'a user is present until the last connection has left': (scene) async {
    final room = await scene.joined();
    final lists = <PresenceList>[];
    room.presences.listen(lists.add);
    scene.socket
      ..emit(
        'presence_state',
        _list({
          'ada': ['1'],
        }),
      )
      ..emit('presence_diff', {
        'joins': _list({
          'ada': ['1', '2'],
        }),
      })
      ..emit('presence_diff', {
        'joins': _list({
          'ada': ['3'],
        }),
        'leaves': _list({
          'ada': ['1'],
          'eve': ['4'],
        }),
      })
      ..emit('presence_diff', {
        'leaves': _list({
          'ada': ['2', '3'],
        }),
      });
    await scene.settle();
    expect(lists.map(_refs), [
      {
        'ada': ['1'],
      },
      {
        'ada': ['1', '2'],
      },
      {
        'ada': ['2', '3'],
      },
      <String, Object>{},
    ]);
  },
  'a new join keeps the list until its state, and applies early diffs':
      (scene) async {
        final room = await scene.joined();
        scene.socket
          ..emit(
            'presence_state',
            _list({
              'ada': ['1'],
            }),
          )
          ..emit('phx_error', null);
        await scene.elapse(1);
        await scene.accept();
        scene.socket.emit('presence_diff', {
          'joins': _list({
            'eve': ['3'],
          }),
        });
        expect(_refs(room.presence), {
          'ada': ['1'],
        });
        scene.socket.emit(
          'presence_state',
          _list({
            'bob': ['2'],
          }),
        );
        expect(_refs(room.presence), {
          'bob': ['2'],
          'eve': ['3'],
        });
      },
};
