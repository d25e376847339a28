import 'dart:async';

import 'package:skein_client/skein_client.dart';

import 'scene.dart';

final Tests storeTests = {
  'close keeps unsent messages in the store, and leave removes them':
      (scene) async {
        final store = MemoryStore();
        final first = scene.client(store: store);
        final result = outcome(
          first.join('room').send('message', {'id': 'unsent'}, key: 'k'),
        );
        await first.close();
        await scene.settle();
        expect(result, ['channel closed']);

        final restored = <Object?>[];
        final second = scene.client(store: store);
        final room = second.join(
          'room',
          onRestore: (message) =>
              restored.add([message.event, message.payload, message.key]),
        );
        await scene.settle();
        room.leave();
        second.join('room', onRestore: restored.add);
        await scene.settle();
        expect(restored, [
          [
            'message',
            {'id': 'unsent'},
            'k',
          ],
        ]);
        expect(store.has('unsent'), false);
      },
  'without storeCursor, each start loads': (scene) async {
    final store = MemoryStore();
    var loads = 0;
    for (final storeCursor in [true, true, false]) {
      final client = await scene.open(scene.client(store: store));
      client
          .join('room', storeCursor: storeCursor, onLoad: () => loads++)
          .messages
          .listen(null);
      await scene.accept();
      await client.close();
    }
    expect(loads, 2);
  },
  'a slow store gets one write at a time, and the last state': (scene) async {
    final store = MemoryStore();
    final room = await scene.joined(store: store);
    final slow = Completer<void>();
    var writes = 0;
    store.beforeWrite = () {
      writes++;
      return slow.future;
    };
    for (var id = 1; id <= 20; id++) {
      room.send('message', {'id': 'm$id.'}).ignore();
      await scene.settle();
    }
    expect(writes, 1);
    slow.complete();
    await scene.settle();
    expect([writes, store.has('m20.')], [2, true]);
  },
  'a store that fails is reported, and the channel continues': (scene) async {
    final room = await scene.joined(
      store: MemoryStore()..beforeWrite = () => throw Exception('full'),
    );
    final result = outcome(room.send('message', {}));
    scene.socket.reply('message', 'stored');
    await scene.settle();
    expect(
      [result, scene.errors.first],
      [
        ['stored'],
        'Exception: full',
      ],
    );
  },
  'a store that does not respond keeps its messages': (scene) async {
    final store = MemoryStore()
      ..values['skein:unsent:room'] = '["unread"]'
      ..readable = Completer<void>().future;
    final room = (await scene.open(scene.client(store: store))).join('room');
    final result = outcome(room.send('message', {}));
    await scene.elapse(10);
    await scene.accept();
    scene.socket.reply('message', 'sent');
    room.leave();
    await scene.settle();
    expect(result, ['sent']);
    expect(scene.errors.single is TimeoutException, true);
    expect(store.has('unread'), true);
  },
  'a store whose read fails keeps its messages': (scene) async {
    final store = MemoryStore()
      ..values['skein:unsent:room'] = '["unread"]'
      ..readable = (Future<void>.error(Exception('locked'))..ignore());
    final room = await scene.joined(store: store);
    final result = outcome(room.send('message', {}));
    scene.socket.reply('message', 'sent');
    await scene.settle();
    expect(result, ['sent']);
    expect(scene.errors.first, 'Exception: locked');
    expect(store.has('unread'), true);
  },
  'close stops waiting for a write that hangs': (scene) async {
    final slow = Completer<void>();
    final store = MemoryStore()..beforeWrite = () => slow.future;
    final client = await scene.open(scene.client(store: store));
    final closed = outcome(client.close());
    await scene.elapse(10);
    expect(closed.length, 1);
    expect(scene.errors.single is TimeoutException, true);
  },
  'after a disconnect, the last user does not stand in': (scene) async {
    final store = MemoryStore();
    var isOnline = true;
    SkeinClient start() => scene.client(
      store: store,
      getToken: () => isOnline ? jwt({'sub': 'ada'}) : throw Exception('down'),
    );
    final first = await scene.open(start());
    isOnline = false;
    first
      ..disconnect()
      ..connect();
    for (final client in [first, start()]) {
      client.join('room').send('message', {}).ignore();
      await client.close();
    }
    await scene.settle();
    scene.errors.clear();
    isOnline = true;
    await scene.open(start()..join('room'));
    expect(scene.errors, List.filled(2, 'SendException: user changed'));
  },
  'a damaged message does not take the others with it': (scene) async {
    final store = MemoryStore()
      ..values['skein:unsent:room'] =
          '[7, {"key": "a"}, {"key": "b", "event": "message", "json": "{}"}]';
    await scene.joined(store: store);
    expect(
      [scene.socket.payloads('message').length, scene.errors.length],
      [1, 2],
    );
  },
  'a message from before the first token belongs to the last user':
      (scene) async {
        final store = MemoryStore();
        await (await scene.open(
          scene.client(store: store, getToken: () => jwt({'sub': 'ada'})),
        )).close();
        final offline = scene.client(
          store: store,
          getToken: () => throw Exception('offline'),
        )..connect();
        offline.join('room').send('message', {}).ignore();
        await offline.close();
        await scene.open(
          scene.client(store: store, getToken: () => jwt({'sub': 'bob'}))
            ..join('room'),
        );
        expect(scene.errors.last, 'SendException: user changed');
      },
};
