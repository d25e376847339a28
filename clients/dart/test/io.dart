import 'dart:async';
import 'dart:io';

import 'package:skein_client/skein_client.dart';
import 'package:skein_client/src/platform/io.dart';

import 'scene.dart';

Future<void> _withStore(
  Future<void> Function(Store store, Directory directory) test,
) async {
  final parent = await Directory.systemTemp.createTemp('skein');
  final directory = Directory('${parent.path}/new/store');
  try {
    await test(Store.file(directory.path), directory);
  } finally {
    await parent.delete(recursive: true);
  }
}

final Tests platformTests = {
  'each key has its own file inside the directory': (_) =>
      _withStore((store, directory) async {
        final keys = [
          'a:b',
          'a/b',
          'A:b',
          '..',
          '',
          '😀',
          'x' * 2000,
          '${'x' * 2000}y',
        ];
        expect(await store.read('a:b'), null);
        await store.write('a:b', null);
        await [for (final key in keys) store.write(key, 'ö$key')].wait;
        expect(await keys.map(store.read).wait, keys.map((key) => 'ö$key'));
        expect(
          directory
              .listSync()
              .map((file) => file.path.toLowerCase())
              .toSet()
              .length,
          keys.length,
        );
        await [for (final key in keys) store.write(key, null)].wait;
        expect(directory.listSync().length, 0);
      }),
  'a reader never sees half a value': (_) => _withStore((store, _) async {
    const size = 1024 * 1024;
    await store.write('key', 'a' * size);
    for (final letter in 'bcdefghij'.split('')) {
      var isWriting = true;
      final write = store
          .write('key', letter * size)
          .whenComplete(() => isWriting = false);
      while (isWriting) {
        expect((await store.read('key'))?.length, size);
      }
      await write;
    }
  }),
  'two stores of one directory are equal': (_) {
    final store = Store.file('${Directory.current.path}/a');
    expect(
      ['a', './a/', 'b/../a', 'b'].map((path) => Store.file(path) == store),
      [true, true, true, false],
    );
  },
  'the next client finds all messages in the directory': (scene) =>
      _withStore((store, directory) async {
        final first = scene.client(store: store);
        final room = first.join('room');
        for (var i = 0; i < 5; i++) {
          room.send('message', {}).ignore();
        }
        first.close().ignore();
        final restored = <Outgoing>[];
        final second = scene.client(store: Store.file(directory.path));
        await second
            .join('room', onRestore: restored.add)
            .enqueue('message', {})
            .stored;
        await second.close();
        expect(restored.length, 5);
      }),
  for (final release in ['0.4.0', '0.5.0', '0.6.0'])
    for (final expectedUser in [if (release != '0.6.0') null, 'ada'])
      'a store of $release opens whole with expectedUser $expectedUser, and again after a change':
          (scene) => _withStore((store, directory) async {
            directory.createSync(recursive: true);
            for (final file in Directory(
              'test/released/$release',
            ).listSync().cast<File>()) {
              file.copySync('${directory.path}/${file.uri.pathSegments.last}');
            }
            for (final count in [100, 101]) {
              final restored = <Outgoing>[];
              final client = scene.client(
                store: store,
                expectedUser: expectedUser,
              );
              await scene.open(client, user: 'ada', as: 'ada');
              final room = client.join(
                'room',
                storeCursor: true,
                onRestore: restored.add,
              );
              await room.enqueue('message', {
                'text': '"ö😀" $count',
              }, key: 'k$count').stored;
              await client.close();
              expect(
                restored.map(
                  (message) => '${message.key} ${message.payload['text']}',
                ),
                [for (var n = 0; n < count; n++) 'k$n "ö😀" $n'],
              );
              expect(scene.socket.payloads('phx_join').single, {
                '_skein': {
                  'since': 's:h:1',
                  'connections': ['c1'],
                },
              });
            }
            expect(scene.errors, <Object>[]);
          }),
  'no error contains a token or a parameter': (_) => Zone.root.run(() async {
    final server = await HttpServer.bind(InternetAddress.loopbackIPv4, 0);
    server.listen((request) async {
      if (request.uri.path == '/reject') return request.response.close();
      (await request.response.detachSocket(writeHeaders: false)).destroy();
    });
    final host = 'ada:hunter2@127.0.0.1:${server.port}';
    for (final (path, token, cause) in [
      ('reject', 'hunter2', 'not upgraded'),
      ('drop', 'hunter2', 'Connection closed'),
      ('reject', 'hunter2\nhunter2', 'getToken'),
      ('reject', 'hunter2é', 'getToken'),
    ]) {
      final ended = Completer<ConnectionException>();
      final transport = PlatformTransport(
        Uri.parse("ws://$host/$path?key='hunter2"),
        token: token,
        onOpen: () {},
        onMessage: (_) {},
        onEnd: ended.complete,
      );
      final text = '${await ended.future}';
      transport.close();
      expect(text.contains(cause) && !text.contains('hunter2') ? '' : text, '');
    }
    await server.close();
    try {
      SkeinClient(Uri.parse('https://$host?key=hunter2'));
    } on Object catch (error) {
      return expect('$error'.contains('hunter2'), false);
    }
    throw StateError('got no error for a wrong scheme');
  }),
  'there is no browser store': (_) =>
      expectThrows<UnsupportedError>(Store.browser),
};
